# The checks of layering, pages, shell, Lua and Python. Each of our own checks is first tested itself.

set(layering "${CMAKE_CURRENT_LIST_DIR}/check-layering.sh")
set(pages "${CMAKE_CURRENT_LIST_DIR}/check-pages.sh")
kunci_add_test(sources.layering_check_works LABEL sources
    COMMAND bash "${CMAKE_CURRENT_LIST_DIR}/layering_test.sh" "${layering}")
kunci_add_test(sources.layering LABEL sources COMMAND bash "${layering}" "${PROJECT_SOURCE_DIR}/include")
set(command_includes "${CMAKE_CURRENT_LIST_DIR}/check-command-includes.sh")
kunci_add_test(sources.command_includes_check_works LABEL sources
    COMMAND bash "${CMAKE_CURRENT_LIST_DIR}/command_includes_test.sh" "${command_includes}")
kunci_add_test(sources.command_includes LABEL sources
    COMMAND bash "${command_includes}" "${PROJECT_SOURCE_DIR}/examples/kunci")
kunci_add_test(sources.pages_check_works LABEL sources
    COMMAND bash "${CMAKE_CURRENT_LIST_DIR}/pages_test.sh" "${pages}")
kunci_add_test(sources.pages LABEL sources COMMAND bash "${pages}" "${PROJECT_SOURCE_DIR}")
kunci_add_test_program(kunci_stalling_tests HEADER_ONLY support/self_test/stalling_tests.cpp)
target_link_libraries(kunci_stalling_tests PRIVATE kunci_gtest_main)
kunci_add_test(sources.repeat_after_stall LABEL sources
    COMMAND bash "${CMAKE_CURRENT_SOURCE_DIR}/support/self_test/repeat_after_stall_test.sh" $<TARGET_FILE:kunci_stalling_tests>)
kunci_add_test(sources.shellcheck LABEL sources
    COMMAND bash "${CMAKE_CURRENT_LIST_DIR}/shellcheck_test.sh" "${PROJECT_SOURCE_DIR}")
add_executable(kunci_print_scripts lint/print_scripts.cpp)
target_link_libraries(kunci_print_scripts PRIVATE kunci::kunci kunci_dev_settings)
kunci_add_test(sources.luacheck LABEL sources
    COMMAND bash "${CMAKE_CURRENT_LIST_DIR}/luacheck_test.sh" $<TARGET_FILE:kunci_print_scripts>
        "${PROJECT_SOURCE_DIR}/examples/kunci")
kunci_add_test(sources.python LABEL sources
    COMMAND bash "${CMAKE_CURRENT_LIST_DIR}/python_test.sh" "${PROJECT_SOURCE_DIR}")
if(TARGET kunci_command)
    kunci_add_test(command.docs LABEL command
        COMMAND bash "${CMAKE_CURRENT_LIST_DIR}/command_docs_test.sh" $<TARGET_FILE:kunci_command>
            "${PROJECT_SOURCE_DIR}/examples/kunci")
endif()
