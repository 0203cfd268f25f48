# Processes of a release and of the tree contend for the same locks.

# add_campaigns_with(<commit> [MACROS <macro>...] CLASSES <class>...): also builds the program that
# `kunci_campaign --release <commit>` starts. Each release compiles an engine, so CI has only the last release.
function(add_campaigns_with commit)
    cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "MACROS;CLASSES")
    set(worker kunci_campaign_worker_${commit})
    if(commit STREQUAL KUNCI_LAST_RELEASE)
        set(suite released)
        kunci_add_program_of_release(${worker} ${commit} stress/campaign/released_worker.cpp)
    else()
        set(suite older_releases)
        kunci_add_program_of_release(${worker} ${commit} HEADER_ONLY stress/campaign/released_worker.cpp)
    endif()
    kunci_suite_needs(${suite} kunci_campaign)
    if(TARGET ${worker})
        target_compile_definitions(${worker} PRIVATE ${arg_MACROS})
        kunci_suite_needs(${suite} ${worker})
    endif()
    foreach(class IN LISTS arg_CLASSES)
        add_campaign(${class}-with-${commit} --release ${commit} --class ${class} --seconds 10)
        set_tests_properties(campaign.${class}-with-${commit} PROPERTIES LABELS ${suite})
    endforeach()
endfunction()

# It knows no queue, and lives on the gaps.
add_campaigns_with(27c95ef MACROS KUNCI_TEST_27C95EF KUNCI_TEST_BEFORE_KINDS CLASSES everything unequal)
# Both versions stand in one queue, and each gets its share. Its locks are writers beside readers and semaphores.
add_campaigns_with(c5b4313 MACROS KUNCI_TEST_BEFORE_KINDS CLASSES everything waiters unequal kinds)
# Both versions are members of one group under all faults, and hand a lock to each other.
add_campaigns_with(ab1d898 CLASSES kinds-everything waiters)
# They also read each other's writer intents and plans of gaps, and leave gaps for each other.
foreach(commit 9e9e210 c4a466b 4c91b89)
    add_campaigns_with(${commit} CLASSES kinds-everything waiters unequal)
endforeach()
