# Processes of a release and of the tree contend for the same locks. The release's headers come from the git history.

find_package(Git QUIET)
add_custom_target(kunci_released_workers)
add_dependencies(kunci_released_workers kunci_campaign)

# add_released_worker(<commit> <macro>...): the program that `kunci_campaign --release <commit>` starts.
function(add_released_worker commit)
    execute_process(COMMAND "${GIT_EXECUTABLE}" -C "${PROJECT_SOURCE_DIR}" cat-file -e "${commit}:include"
        RESULT_VARIABLE is_missing OUTPUT_QUIET ERROR_QUIET)
    if(is_missing)  # its campaigns fail then, and say why
        return()
    endif()
    set(folder "${CMAKE_CURRENT_BINARY_DIR}/release-${commit}")
    add_custom_command(OUTPUT "${folder}/include/kunci/kunci.hpp"
        COMMAND "${CMAKE_COMMAND}" -E make_directory "${folder}"
        COMMAND "${GIT_EXECUTABLE}" -C "${PROJECT_SOURCE_DIR}" archive -o "${folder}/include.tar" ${commit} include
        COMMAND "${CMAKE_COMMAND}" -E chdir "${folder}" "${CMAKE_COMMAND}" -E tar xf include.tar
        COMMENT "Taking the headers of ${commit} from the git history"
        VERBATIM)

    # It links no target that has the tree's headers. SYSTEM, since nobody can mend a warning in a release.
    set(target kunci_campaign_worker_${commit})
    add_executable(${target} campaign/released_worker.cpp "${folder}/include/kunci/kunci.hpp")
    target_include_directories(${target} SYSTEM PRIVATE "${folder}/include")
    target_link_libraries(${target} PRIVATE kunci::hiredis_client Threads::Threads kunci_dev_settings)
    target_compile_definitions(${target} PRIVATE ${ARGN})
    set_target_properties(${target} PROPERTIES CXX_STANDARD 20 CXX_STANDARD_REQUIRED ON CXX_EXTENSIONS OFF)
    add_dependencies(kunci_released_workers ${target})
endfunction()

function(add_campaign_with commit class)
    add_campaign(${class}-with-${commit} --release ${commit} --class ${class} --seconds 10)
    set_tests_properties(campaign.${class}-with-${commit} PROPERTIES LABELS released)
endfunction()

add_released_worker(27c95ef KUNCI_TEST_27C95EF KUNCI_TEST_BEFORE_KINDS)
add_campaign_with(27c95ef everything)
add_campaign_with(27c95ef unequal)  # it knows no queue, and lives on the gaps

add_released_worker(c5b4313 KUNCI_TEST_BEFORE_KINDS)
add_campaign_with(c5b4313 everything)
add_campaign_with(c5b4313 waiters)  # both versions stand in one queue
add_campaign_with(c5b4313 unequal)  # and each gets its share of the turns
add_campaign_with(c5b4313 kinds)  # its locks are writers beside readers and semaphores

add_released_worker(ab1d898)
add_campaign_with(ab1d898 kinds-everything)  # both versions are members of one group, under all faults
add_campaign_with(ab1d898 waiters)  # and hand a lock to each other

add_released_worker(9e9e210)
add_campaign_with(9e9e210 kinds-everything)  # each version reads the other's writer intents and plans of gaps
add_campaign_with(9e9e210 waiters)  # and relies on the sign in the other's tokens
add_campaign_with(9e9e210 unequal)  # its waiter is served beside clients that poll, only try, or are far away
