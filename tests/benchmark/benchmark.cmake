# The benchmarks. As tests they only have to run: what they measure, tests/benchmark/run prints.
set(benchmarks async breaking callbacks cluster cost distance failover handoff held hot idle kinds listing
    lone quorum release threads waiting)
if(TARGET kunci_command)
    list(APPEND benchmarks command)
endif()
foreach(name IN LISTS benchmarks)
    kunci_add_program(kunci_benchmark_${name} benchmark/${name}.cpp)
    kunci_add_test(benchmark.${name} LABEL benchmark COMMAND kunci_benchmark_${name} --quick)
endforeach()

target_link_libraries(kunci_benchmark_async PRIVATE kunci_asio)
target_link_libraries(kunci_benchmark_callbacks PRIVATE kunci_asio)
if(TARGET kunci_command)
    kunci_needs(kunci_benchmark_command KUNCI_COMMAND kunci_command)
endif()

kunci_add_program(kunci_cycles benchmark/cycles.cpp)
kunci_needs(kunci_benchmark_lone KUNCI_CYCLES kunci_cycles)

kunci_add_program(kunci_contender benchmark/contender.cpp)
kunci_add_program(kunci_contender_by_hand benchmark/contender_by_hand.cpp)
kunci_needs(kunci_benchmark_handoff KUNCI_CONTENDER kunci_contender)
kunci_needs(kunci_benchmark_handoff KUNCI_CONTENDER_BY_HAND kunci_contender_by_hand)
kunci_needs(kunci_benchmark_kinds KUNCI_CONTENDER kunci_contender)

kunci_add_program(kunci_hot_contender benchmark/hot_contender.cpp)
kunci_needs(kunci_benchmark_hot KUNCI_HOT_CONTENDER kunci_hot_contender)
