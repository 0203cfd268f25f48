# The mutual-exclusion campaign: one test for each class of faults.
kunci_add_test_program(kunci_campaign stress/campaign/campaign.cpp)
kunci_needs(kunci_campaign KUNCI_WALL_CLOCK_SHIM kunci_wall_clock_shim)
kunci_repeat_after_stall(kunci_campaign)
kunci_suite_needs(campaign kunci_campaign)

# The class `everything` has the faults of the single classes, which tell the cause of a failure more clearly.
set(release_classes kinds-everything waiters unequal)
if(KUNCI_SANITIZE)
    set(campaign_classes everything kinds-everything)
    set(campaign_seconds 10)
    set(quorum_classes everything)
elseif(KUNCI_BRIEF_TESTS)
    set(campaign_classes everything kinds-everything threads waiters)
    set(campaign_seconds 5)
    set(quorum_classes everything kinds-everything data-loss)
    set(release_classes kinds-everything waiters)
else()
    set(campaign_classes none links lost-replies stalls restarts errors workers clocks everything threads waiters
        kinds kinds-everything)
    set(campaign_seconds 20)
    set(quorum_classes everything data-loss threads waiters kinds kinds-everything)
endif()

function(add_campaign name)
    add_test(NAME campaign.${name} COMMAND kunci_campaign --seed 1 ${ARGN})
    # Several campaigns at once starve each other: hardly a command is answered in its 150 ms.
    set_tests_properties(campaign.${name} PROPERTIES LABELS campaign TIMEOUT ${KUNCI_HANG_LIMIT} COST 500
        RESOURCE_LOCK crowd)
    # Slowed down by a sanitizer and by five other tests, a client cannot give anything back in time.
    if(KUNCI_SANITIZE)
        set_tests_properties(campaign.${name} PROPERTIES RUN_SERIAL ON)
    endif()
endfunction()
foreach(class IN LISTS campaign_classes)
    add_campaign(${class} --class ${class} --seconds ${campaign_seconds})
endforeach()
if(NOT KUNCI_SANITIZE)
    add_campaign(unequal --class unequal --seconds 10)  # the first turn over the slow link takes most of that
endif()
if(KUNCI_HAS_TLS)
    add_campaign(links-over-tls --class links --seconds 10)
    set_tests_properties(campaign.links-over-tls PROPERTIES ENVIRONMENT KUNCI_TEST_TLS=1)
endif()
# Their limit of 0.3 s has no slack, so they run alone, and not under a sanitizer.
if(NOT KUNCI_SANITIZE)
    add_campaign(failover --class failover --seconds 7)
    add_campaign(cluster --class cluster --seconds 1)  # it goes on until each kind of fault has happened
    set_tests_properties(campaign.failover campaign.cluster PROPERTIES RUN_SERIAL ON)
    if(NOT KUNCI_BRIEF_TESTS)
        add_campaign(neighbours-with-sentinels --class neighbours --seconds 20)
        add_campaign(neighbours-in-clusters --class neighbours --seconds 20 --seed 2)
        set_tests_properties(campaign.neighbours-with-sentinels campaign.neighbours-in-clusters PROPERTIES RUN_SERIAL ON)
    endif()
endif()
foreach(class IN LISTS quorum_classes)
    set(seconds 5)
    if(class STREQUAL "waiters")  # it has only one lock
        set(seconds 15)
    endif()
    add_campaign(${class}-on-five-servers --class ${class} --servers 5 --seconds ${seconds})
endforeach()

# Processes of the last release and of the tree are members of one group under all faults, hand a lock to each other, and
# leave gaps for each other.
if(NOT KUNCI_SANITIZE AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")  # no other build has the release
    kunci_suite_needs(released kunci_campaign)
    kunci_add_program_of_release(kunci_campaign_worker_of_release stress/campaign/released_worker.cpp)
    if(TARGET kunci_campaign_worker_of_release)
        kunci_suite_needs(released kunci_campaign_worker_of_release)
    endif()
    foreach(class IN LISTS release_classes)
        add_campaign(${class}-with-the-release --last-release --class ${class} --seconds 10)
        set_tests_properties(campaign.${class}-with-the-release PROPERTIES LABELS released)
    endforeach()
endif()
