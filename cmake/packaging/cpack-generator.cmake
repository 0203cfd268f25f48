# What differs between the kinds of package. cpack reads this once for each kind.

cmake_policy(VERSION 4.4)

if(CPACK_GENERATOR STREQUAL "DEB")
    # Each package has its own summary, in the first line of its description.
    set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "")

    # Without dpkg-shlibdeps, cpack would make a package that depends on nothing.
    if("command" IN_LIST CPACK_COMPONENTS_ALL AND CPACK_DEBIAN_COMMAND_PACKAGE_SHLIBDEPS)
        find_program(kunci_shlibdeps dpkg-shlibdeps)
        find_program(kunci_file file)
        if(NOT kunci_shlibdeps OR NOT kunci_file)
            message(FATAL_ERROR "kunci: the .deb of the command needs the packages dpkg-dev and file. "
                                "Install them, or make only the archive: cpack -G TGZ.")
        endif()
    endif()
else()
    # One archive has all. Packing it by components leaves the install_manifest.txt of a real installation alone.
    set(CPACK_ARCHIVE_COMPONENT_INSTALL ON)
    set(CPACK_COMPONENTS_GROUPING ALL_COMPONENTS_IN_ONE)
    set(CPACK_COMPONENT_INCLUDE_TOPLEVEL_DIRECTORY ON)
endif()
