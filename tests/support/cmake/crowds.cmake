# Keeps the tests with crowds apart from others. Read by ctest, which alone knows the single tests.

# set_on_tests(<folder> <part of their names> <property> <value>)
function(set_on_tests folder part property value)
    set(tests ${kunci_${folder}_tests_TESTS})
    list(FILTER tests INCLUDE REGEX "${part}")
    if(tests)
        set_tests_properties(${tests} PROPERTIES ${property} ${value})
    elseif(kunci_${folder}_tests_TESTS)  # empty until the suite is built
        message(FATAL_ERROR "kunci: no test of ${folder} has '${part}' in its name")
    endif()
endfunction()

# Two crowds of threads at once leave no processor to anybody else.
set_on_tests(faults Crowds RESOURCE_LOCK crowd)
set_on_tests(promises a_thousand_tries RESOURCE_LOCK crowd)
# Their polls keep a processor busy. Beside other tests, a call would wait for the processor, and not for room.
set_on_tests(promises among_many_waiters RUN_SERIAL ON)
