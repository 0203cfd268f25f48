# Install rules: headers, licence, pages, CMake package and pkg-config files. Nothing here depends on the architecture,
# so all but the headers goes under share/, and the whole prefix may be moved afterwards.

include(GNUInstallDirs)
include(CMakePackageConfigHelpers)

set(kunci_package_dir "${CMAKE_INSTALL_DATADIR}/cmake/kunci")
set(kunci_pkgconfig_dir "${CMAKE_INSTALL_DATADIR}/pkgconfig")

# A package manager sets this, since it decides whether a program gets OpenSSL.
set(KUNCI_INSTALLED_WITH_TLS "" CACHE STRING
    "KUNCI_WITH_TLS for users of the installed kunci who do not set it: empty (where they have OpenSSL), ON, OFF")
set_property(CACHE KUNCI_INSTALLED_WITH_TLS PROPERTY STRINGS "" ON OFF)
mark_as_advanced(KUNCI_INSTALLED_WITH_TLS)

# A project that embeds kunci keeps its own install components, and its own folder for documents.
set(kunci_outer_component "${CMAKE_INSTALL_DEFAULT_COMPONENT_NAME}")
if(PROJECT_IS_TOP_LEVEL)
    set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME library)
    set(kunci_doc_dir "${CMAKE_INSTALL_DOCDIR}")
else()
    set(kunci_doc_dir "${CMAKE_INSTALL_DATADIR}/doc/kunci")
endif()

install(FILES "${PROJECT_SOURCE_DIR}/LICENSE" DESTINATION "${kunci_doc_dir}")
# The pages keep their paths, because the headers and the pages refer to them by those.
set(kunci_page_patterns cmake/*.md examples/*.md examples/*.svg examples/[0-9]*.cpp include/*.md tests/*.md)
list(TRANSFORM kunci_page_patterns PREPEND "${kunci_literal_root}/")
file(GLOB_RECURSE kunci_pages CONFIGURE_DEPENDS RELATIVE "${PROJECT_SOURCE_DIR}" ${kunci_page_patterns})
foreach(page README.md ${kunci_pages})
    cmake_path(GET page PARENT_PATH folder)
    install(FILES "${PROJECT_SOURCE_DIR}/${page}" DESTINATION "${kunci_doc_dir}/${folder}" OPTIONAL)
endforeach()
install(FILES "${CMAKE_CURRENT_LIST_DIR}/check-guards.sh" DESTINATION "${kunci_package_dir}")
install(TARGETS kunci EXPORT kunci-targets FILE_SET HEADERS FILE_SET inner_headers)
install(EXPORT kunci-targets NAMESPACE kunci:: DESTINATION "${kunci_package_dir}")

configure_package_config_file(
    "${CMAKE_CURRENT_LIST_DIR}/kunci-config.cmake.in" "${PROJECT_BINARY_DIR}/kunci-config.cmake"
    INSTALL_DESTINATION "${kunci_package_dir}"
    NO_SET_AND_CHECK_MACRO NO_CHECK_REQUIRED_COMPONENTS_MACRO)
# Any newer version will do, since a program that was written for a release keeps compiling and working.
write_basic_package_version_file(
    "${PROJECT_BINARY_DIR}/kunci-config-version.cmake" COMPATIBILITY AnyNewerVersion ARCH_INDEPENDENT)
install(FILES
        "${CMAKE_CURRENT_LIST_DIR}/kunci-compiled.cmake"
        "${CMAKE_CURRENT_LIST_DIR}/kunci.cpp"
        "${PROJECT_BINARY_DIR}/kunci-config.cmake"
        "${PROJECT_BINARY_DIR}/kunci-config-version.cmake"
    DESTINATION "${kunci_package_dir}")

# The .pc files find the headers from their own place.
set(kunci_pc_prefix "/prefix")
cmake_path(ABSOLUTE_PATH CMAKE_INSTALL_INCLUDEDIR BASE_DIRECTORY "${kunci_pc_prefix}" OUTPUT_VARIABLE kunci_pc_include)
cmake_path(ABSOLUTE_PATH kunci_pkgconfig_dir BASE_DIRECTORY "${kunci_pc_prefix}" OUTPUT_VARIABLE kunci_pc_place)
cmake_path(IS_PREFIX kunci_pc_prefix "${kunci_pc_include}" kunci_pc_relocatable)
if(kunci_pc_relocatable)
    cmake_path(RELATIVE_PATH kunci_pc_include BASE_DIRECTORY "${kunci_pc_place}")
    set(kunci_pc_include "\${pcfiledir}/${kunci_pc_include}")
endif()

function(kunci_install_pc name)
    configure_file("${CMAKE_CURRENT_FUNCTION_LIST_DIR}/${name}.pc.in" "${PROJECT_BINARY_DIR}/${name}.pc" @ONLY)
    install(FILES "${PROJECT_BINARY_DIR}/${name}.pc" DESTINATION "${kunci_pkgconfig_dir}")
endfunction()

kunci_install_pc(kunci)

if(KUNCI_HAS_HIREDIS)
    install(TARGETS kunci_hiredis EXPORT kunci-hiredis-targets FILE_SET HEADERS FILE_SET inner_headers)
    install(EXPORT kunci-hiredis-targets NAMESPACE kunci:: DESTINATION "${kunci_package_dir}")
    install(FILES "${CMAKE_CURRENT_LIST_DIR}/kunci-find-hiredis.cmake" "${CMAKE_CURRENT_LIST_DIR}/kunci-hiredis.cpp"
        DESTINATION "${kunci_package_dir}")

    if(KUNCI_HAS_TLS)
        set(kunci_pc_hiredis_requires "hiredis openssl")
        set(kunci_pc_hiredis_cflags "-DKUNCI_TLS=1")
    else()
        set(kunci_pc_hiredis_requires "hiredis")
        set(kunci_pc_hiredis_cflags "")
    endif()
    kunci_install_pc(kunci-hiredis)
endif()

set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME "${kunci_outer_component}")

if(PROJECT_IS_TOP_LEVEL)
    # Deferred, since it is not known yet whether there is a command to pack.
    cmake_language(DEFER CALL include "${PROJECT_SOURCE_DIR}/cmake/packaging/cpack.cmake")
endif()
