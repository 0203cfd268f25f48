# Finishes the files that cpack has staged, just before it packs them.

cmake_policy(VERSION 4.4)

# With -n the result has no time stamp, so the same input gives the same package.
function(kunci_gzip file)
    execute_process(COMMAND gzip -9n "${file}" COMMAND_ERROR_IS_FATAL ANY)
    file(CHMOD "${file}.gz" PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
endfunction()

# Debian wants a copyright file and a changelog in a folder that has the name of the package.
function(kunci_write_debian_documents folder)
    file(MAKE_DIRECTORY "${folder}")
    configure_file("${CPACK_RESOURCE_FILE_LICENSE}" "${folder}/copyright" COPYONLY)
    file(CHMOD "${folder}/copyright" PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)

    set(version "${CPACK_PACKAGE_VERSION}")
    set(changelog "${folder}/changelog")
    if(CPACK_DEBIAN_PACKAGE_VERSION)
        set(version "${CPACK_DEBIAN_PACKAGE_VERSION}")
    endif()
    if(CPACK_DEBIAN_PACKAGE_EPOCH)
        string(PREPEND version "${CPACK_DEBIAN_PACKAGE_EPOCH}:")
    endif()
    if(CPACK_DEBIAN_PACKAGE_RELEASE)
        string(APPEND version "-${CPACK_DEBIAN_PACKAGE_RELEASE}")
    endif()
    if(version MATCHES "-")
        string(APPEND changelog ".Debian")
    endif()

    set(maintainer "${CPACK_PACKAGE_CONTACT}")
    if(CPACK_DEBIAN_PACKAGE_MAINTAINER)
        set(maintainer "${CPACK_DEBIAN_PACKAGE_MAINTAINER}")
    endif()
    if(NOT maintainer MATCHES ">$")
        string(APPEND maintainer " <>")  # the format needs the brackets, even with no address
    endif()

    string(TIMESTAMP date "%a, %d %b %Y %H:%M:%S +0000" UTC)  # follows SOURCE_DATE_EPOCH
    file(WRITE "${changelog}"
        "kunci (${version}) unstable; urgency=medium\n\n"
        "  * kunci ${CPACK_PACKAGE_VERSION}. To upgrade, see examples/guide/upgrading.md in the source.\n\n"
        " -- ${maintainer}  ${date}\n")
    kunci_gzip("${changelog}")
endfunction()

# The install rules pass over a command that was not built. A package must not.
function(kunci_require_command stage)
    file(GLOB_RECURSE programs "${stage}/kunci")
    list(FILTER programs INCLUDE REGEX "/${CPACK_KUNCI_BINDIR}/kunci$")
    if(NOT programs)
        message(FATAL_ERROR "kunci: the command is not built. Build the target kunci_command first, "
                            "or configure with -DKUNCI_BUILD_COMMAND=OFF.")
    endif()
endfunction()

function(kunci_finish_debian_package component)
    string(TOUPPER "${component}" name)
    set(prefix "${CPACK_TEMPORARY_DIRECTORY}/${component}${CPACK_PACKAGING_INSTALL_PREFIX}")
    file(REMOVE "${prefix}/${CPACK_KUNCI_DOCDIR}/LICENSE")  # `copyright` takes its place
    file(GLOB others "${prefix}/${CPACK_KUNCI_DOCDIR}/*")
    if(NOT others)
        file(REMOVE_RECURSE "${prefix}/${CPACK_KUNCI_DOCDIR}")
    endif()
    kunci_write_debian_documents("${prefix}/share/doc/${CPACK_DEBIAN_${name}_PACKAGE_NAME}")
    if(component STREQUAL "command")
        kunci_gzip("${prefix}/${CPACK_KUNCI_MANDIR}/man1/kunci.1")
    endif()
endfunction()

# Folders would otherwise follow the packager's umask.
function(kunci_open_folders stage)
    file(GLOB_RECURSE entries LIST_DIRECTORIES true "${stage}/*")
    foreach(entry IN LISTS entries)
        if(IS_DIRECTORY "${entry}")
            file(CHMOD "${entry}" PERMISSIONS
                OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
        endif()
    endforeach()
endfunction()

if("command" IN_LIST CPACK_COMPONENTS_ALL)
    kunci_require_command("${CPACK_TEMPORARY_DIRECTORY}")
endif()
if(CPACK_GENERATOR STREQUAL "DEB")
    foreach(kunci_component IN LISTS CPACK_COMPONENTS_ALL)
        kunci_finish_debian_package(${kunci_component})
    endforeach()
endif()
kunci_open_folders("${CPACK_TEMPORARY_DIRECTORY}")
