# The targets for libFuzzer. They need clang++ and KUNCI_SANITIZE=address.

# kunci_add_fuzzer(<name> <runs>): the program kunci_fuzz_<name>, and its repeatable test.
function(kunci_add_fuzzer name runs)
    set(target kunci_fuzz_${name})
    kunci_add_test_program(${target} HEADER_ONLY stress/fuzz/${name}.cpp)  # so that the library is instrumented
    kunci_optimise(${target})
    # The depth of the stack depends on where the stack begins, so a run would not be repeatable.
    target_compile_options(${target} PRIVATE -fsanitize=fuzzer -fno-sanitize-coverage=stack-depth)
    target_link_options(${target} PRIVATE -fsanitize=fuzzer)

    # The seeds are named one by one, because libFuzzer writes into a folder that it is given.
    file(GLOB seeds CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/stress/fuzz/corpus/${name}/*")
    list(JOIN seeds "," seeds)
    set(dictionary "${CMAKE_CURRENT_SOURCE_DIR}/stress/fuzz/${name}.dict")
    set(options "-seed_inputs=${seeds}" "-artifact_prefix=${CMAKE_CURRENT_BINARY_DIR}/fuzz/${name}-")
    if(EXISTS "${dictionary}")
        list(APPEND options "-dict=${dictionary}")
    endif()
    # -use_cmp=0 keeps a run repeatable: libFuzzer files comparisons by address, and addresses vary.
    kunci_add_test(fuzz.${name} LABEL fuzz COMMAND ${target} ${options} -seed=1 -runs=${runs} -use_cmp=0
        -max_len=512 -timeout=60 -malloc_limit_mb=64 -verbosity=0 -print_final_stats=1)
    set_tests_properties(fuzz.${name} PROPERTIES FAIL_REGULAR_EXPRESSION "never reached")
endfunction()

file(MAKE_DIRECTORY "${CMAKE_CURRENT_BINARY_DIR}/fuzz")

# Each takes about 12 s.
kunci_add_fuzzer(lease 25000)
kunci_add_fuzzer(options 50000)
kunci_add_fuzzer(urls 150000)
if(TARGET kunci::hiredis)
    kunci_add_fuzzer(replies 30000)
endif()
# The lease runs faster without tracing comparisons. Their operands are of no use for a list of choices.
target_compile_options(kunci_fuzz_lease PRIVATE -fno-sanitize-coverage=trace-cmp)
