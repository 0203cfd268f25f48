# The calls that macOS uses, run on Linux. `run portable` in this folder runs the other tests with them too.
kunci_add_test_program(kunci_portable_tests HEADER_ONLY
    unit/detail/os_test.cpp unit/detail/process_mark_test.cpp unit/testing/fiber_test.cpp)
set_target_properties(kunci_portable_tests PROPERTIES UNITY_BUILD ON)
target_compile_definitions(kunci_portable_tests PRIVATE KUNCI_OS_PORTABLE)
kunci_use_gtest(kunci_portable_tests)
kunci_add_test(systems.portable_calls LABEL systems COMMAND kunci_portable_tests)

if(NOT KUNCI_SANITIZE)  # which calls madvise itself
    kunci_add_test_program(kunci_ignored_advice HEADER_ONLY build/systems/ignored_advice.cpp)
    kunci_add_test(systems.ignored_advice LABEL systems COMMAND kunci_ignored_advice)
endif()

# Only for musl: see stack.hpp.
if(KUNCI_MEASURE_STACKS)
    kunci_add_program(kunci_stack_budget build/systems/stack_budget.cpp)
    add_library(kunci_stack_meter OBJECT build/systems/stack_meter.cpp)
    target_link_libraries(kunci_stack_meter PRIVATE kunci::kunci kunci_dev_settings)
    foreach(folder integration faults async)
        target_link_libraries(kunci_${folder}_tests PRIVATE kunci_stack_meter)
    endforeach()
endif()
