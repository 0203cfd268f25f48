# Processes of a release and of the tree contend for the same locks.

include(${PROJECT_SOURCE_DIR}/tests/support/cmake/releases.cmake)
add_custom_target(kunci_released_workers)
add_dependencies(kunci_released_workers kunci_campaign)

# add_released_worker(<commit> <macro>...): the program that `kunci_campaign --release <commit>` starts.
function(add_released_worker commit)
    set(target kunci_campaign_worker_${commit})
    kunci_add_program_of_release(${target} ${commit} stress/campaign/released_worker.cpp)
    if(TARGET ${target})
        target_link_libraries(${target} PRIVATE kunci::hiredis_client)
        target_compile_definitions(${target} PRIVATE ${ARGN})
        add_dependencies(kunci_released_workers ${target})
    endif()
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

add_released_worker(c4a466b)
add_campaign_with(c4a466b kinds-everything)  # both versions send heartbeats, under all faults
add_campaign_with(c4a466b waiters)  # and hand a lock to each other
add_campaign_with(c4a466b unequal)  # and leave gaps for each other
