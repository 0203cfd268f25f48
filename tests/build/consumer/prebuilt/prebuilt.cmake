# libkunci.a and the target kunci::prebuilt. packages.cmake tests the packages that have them.

set(here "${CMAKE_CURRENT_LIST_DIR}")

kunci_add_refusal(prebuilt_without_installation "${PROJECT_SOURCE_DIR}" "but KUNCI_INSTALL is off"
    -DKUNCI_BUILD_PREBUILT=ON -DKUNCI_INSTALL=OFF -DKUNCI_BUILD_TESTS=OFF)
if(NOT TARGET kunci::hiredis)
    return()
endif()

kunci_add_test(consumer.prebuilt_installations LABEL consumer
    COMMAND bash "${here}/installations.sh" $<$<BOOL:${KUNCI_HAS_TLS}>:tls>)
set_tests_properties(consumer.prebuilt_installations PROPERTIES ENVIRONMENT "${consumer_environment}")
if(NOT TARGET kunci_prebuilt)
    return()
endif()

set(pkgconfig "${prefix}/${CMAKE_INSTALL_LIBDIR}/pkgconfig")
kunci_add_consumer(find_package_prebuilt -DCMAKE_PREFIX_PATH=${prefix})
kunci_add_pkg_config_consumer(pkg_config_prebuilt "${pkgconfig}" kunci-prebuilt)
set(tests consumer.find_package_prebuilt consumer.pkg_config_prebuilt)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")  # the script also tries clang++
    kunci_add_test(consumer.prebuilt_mismatches LABEL consumer REDIS COMMAND bash "${here}/mismatches.sh" "${pkgconfig}")
    set_tests_properties(consumer.prebuilt_mismatches PROPERTIES COST 1000 ENVIRONMENT "${consumer_environment}")
    list(APPEND tests consumer.prebuilt_mismatches)
endif()
set_tests_properties(${tests} PROPERTIES FIXTURES_REQUIRED kunci_prefix)
