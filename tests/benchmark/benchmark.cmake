# The benchmarks. As tests they only have to run: what they measure, tests/benchmark/run prints.
add_custom_target(kunci_benchmarks)
foreach(name async cluster distance failover handoff held idle lone quorum release threads)
    kunci_add_program(kunci_benchmark_${name} 20 benchmark/${name}.cpp)
    add_dependencies(kunci_benchmarks kunci_benchmark_${name})
    kunci_add_test(benchmark.${name} LABEL benchmark COMMAND kunci_benchmark_${name} --quick)
endforeach()

target_link_libraries(kunci_benchmark_async PRIVATE kunci_asio)

kunci_add_program(kunci_cycles 20 benchmark/cycles.cpp)
target_compile_definitions(kunci_benchmark_lone PRIVATE KUNCI_CYCLES="$<TARGET_FILE:kunci_cycles>")
add_dependencies(kunci_benchmark_lone kunci_cycles)

kunci_add_program(kunci_contender 20 benchmark/contender.cpp)
kunci_add_program(kunci_contender_by_hand 20 benchmark/contender_by_hand.cpp)
target_compile_definitions(kunci_benchmark_handoff PRIVATE
    KUNCI_CONTENDER="$<TARGET_FILE:kunci_contender>"
    KUNCI_CONTENDER_BY_HAND="$<TARGET_FILE:kunci_contender_by_hand>")
add_dependencies(kunci_benchmark_handoff kunci_contender kunci_contender_by_hand)
