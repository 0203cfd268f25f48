# Builds libkunci.a for an installation, and installs it with what depends on the architecture. A part of
# kunci-install.cmake. kunci-import-prebuilt.cmake makes the target kunci::prebuilt of it.

kunci_add_engine(kunci_prebuilt)
target_sources(kunci_prebuilt PRIVATE "${CMAKE_CURRENT_LIST_DIR}/kunci-abi.cpp")
if(TARGET kunci::hiredis)
    target_sources(kunci_prebuilt PRIVATE "${CMAKE_CURRENT_LIST_DIR}/kunci-admin.cpp")
endif()
target_compile_definitions(kunci_prebuilt PUBLIC KUNCI_PREBUILT)
# Whatever the build type and the flags are. An object for link-time optimisation would fit only this very compiler.
target_compile_options(kunci_prebuilt PRIVATE -O2 -fno-lto -UKUNCI_ASSERTIONS)
# A program of clang++ with link-time optimisation does not link to g++'s STB_GNU_UNIQUE symbols.
target_compile_options(kunci_prebuilt PRIVATE $<$<CXX_COMPILER_ID:GNU>:-fno-gnu-unique>)
set_target_properties(kunci_prebuilt PROPERTIES OUTPUT_NAME kunci EXCLUDE_FROM_ALL OFF
    INTERPROCEDURAL_OPTIMIZATION OFF UNITY_BUILD OFF)

# hiredis changes its structs between minor versions.
set(kunci_hiredis_version "")
set(kunci_pc_prebuilt_requires "")
if(KUNCI_HAS_HIREDIS)
    kunci_read_hiredis_version(kunci_hiredis_version kunci_next_hiredis_version)
    set(kunci_pc_prebuilt_requires "hiredis >= ${kunci_hiredis_version}, hiredis < ${kunci_next_hiredis_version}")
    if(KUNCI_HAS_TLS)
        string(APPEND kunci_pc_prebuilt_requires ", openssl")
    endif()
endif()

# Written with the library, so that it describes that and no later configuration. A change of any header archives the
# library again, also of one that the engine does not include.
set(kunci_build_info "${PROJECT_BINARY_DIR}/kunci-build-info.cmake")
list(TRANSFORM kunci_installed_headers PREPEND "${PROJECT_SOURCE_DIR}/" OUTPUT_VARIABLE kunci_header_paths)
set_source_files_properties("${CMAKE_CURRENT_LIST_DIR}/kunci-abi.cpp" PROPERTIES OBJECT_DEPENDS "${kunci_header_paths}")
list(TRANSFORM kunci_installed_headers REPLACE "^include/" "" OUTPUT_VARIABLE kunci_header_names)
add_custom_command(TARGET kunci_prebuilt POST_BUILD VERBATIM
    COMMAND "${CMAKE_COMMAND}" "-DOUTPUT=${kunci_build_info}" "-DINCLUDE=${PROJECT_SOURCE_DIR}/include"
        "-DHEADERS=${kunci_header_names}" "-DHIREDIS=${kunci_hiredis_version}" "-DTLS=${KUNCI_HAS_TLS}"
        -P "${CMAKE_CURRENT_LIST_DIR}/write-build-info.cmake")

if(kunci_IS_TOP_LEVEL)
    set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME prebuilt)  # a Debian package of its own
endif()
# As a file, so that its name has no CMAKE_DEBUG_POSTFIX.
install(FILES "$<TARGET_FILE:kunci_prebuilt>" DESTINATION "${CMAKE_INSTALL_LIBDIR}" RENAME libkunci.a)
install(FILES "${kunci_build_info}" DESTINATION "${CMAKE_INSTALL_LIBDIR}/cmake/kunci")
kunci_install_pc(kunci-prebuilt "${CMAKE_INSTALL_LIBDIR}/pkgconfig")
