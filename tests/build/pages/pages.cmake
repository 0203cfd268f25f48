# The code on the pages that is not part of an example. Each script takes its blocks from a page, and runs them.

# kunci_add_page_test(<name> [<argument>...] [REDIS] [LABEL <suite>]). kunci_add_test reads the words in capitals.
# A test that builds kunci in one more way belongs to the suite consumer, which CI leaves to the full check.
function(kunci_add_page_test name)
    kunci_add_test(pages.${name} LABEL pages COMMAND bash "${CMAKE_CURRENT_FUNCTION_LIST_DIR}/${name}.sh" ${ARGN})
endfunction()

kunci_check_list("${CMAKE_CURRENT_LIST_DIR}" "*.sh" contributing.sh crontab.sh dead_machine.sh exempt_engine.sh
    fencing_sql.sh fetch_content.sh first_command.sh hello.sh installed.sh packages.sh page.sh prebuilt.sh reference.sh)
kunci_add_page_test(exempt_engine)
kunci_add_page_test(fencing_sql)
kunci_add_page_test(packages LABEL consumer)
if(TARGET kunci::hiredis)
    kunci_add_page_test(first_command LABEL consumer)
    kunci_add_page_test(hello REDIS LABEL consumer)
    kunci_add_page_test(fetch_content REDIS LABEL consumer)
    kunci_add_page_test(installed REDIS LABEL consumer)
    kunci_add_page_test(prebuilt REDIS LABEL consumer)
    set_tests_properties(pages.hello pages.fetch_content PROPERTIES COST 100)  # they take longest, so start first
endif()
# Asio 1.22 has no coroutines with clang++.
if(TARGET kunci::hiredis AND TARGET kunci_asio AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    kunci_add_page_test(reference "${PROJECT_BINARY_DIR}/Doxyfile.kunci_reference" "${CMAKE_CXX_COMPILER}"
        "${KUNCI_ASIO_INCLUDE_DIR}" LABEL static)  # with the other checks of the public headers
endif()
if(TARGET kunci_command)
    kunci_add_page_test(contributing LABEL consumer)
    kunci_add_page_test(crontab $<TARGET_FILE:kunci_command> REDIS)
    kunci_add_page_test(dead_machine $<TARGET_FILE:kunci_command> REDIS)
endif()
