# Programs that are built against a release of kunci in place of the tree. The release's headers come from the git history.

set(KUNCI_LAST_RELEASE 4c91b89)
find_package(Git QUIET)

# kunci_add_release(<commit>): the library kunci_of_<commit> is that release, header-only, and kunci_compiled_of_<commit>
# is its compiled engine, from 0.4.0 on. Both are missing in a clone that lacks the commit, since such a clone must still
# configure. They are also missing with another compiler than g++, since one build of a release is enough.
function(kunci_add_release commit)
    if(TARGET kunci_of_${commit} OR NOT CMAKE_CXX_COMPILER_ID STREQUAL "GNU" OR KUNCI_SANITIZE)
        return()
    endif()
    execute_process(COMMAND "${GIT_EXECUTABLE}" -C "${PROJECT_SOURCE_DIR}" cat-file -e "${commit}:include"
        RESULT_VARIABLE is_missing OUTPUT_QUIET ERROR_QUIET)
    if(is_missing)
        return()
    endif()
    set(folder "${PROJECT_BINARY_DIR}/tests/release-${commit}")
    add_custom_command(OUTPUT "${folder}/include/kunci/kunci.hpp"
        COMMAND "${CMAKE_COMMAND}" -E make_directory "${folder}"
        COMMAND "${GIT_EXECUTABLE}" -C "${PROJECT_SOURCE_DIR}" archive -o "${folder}/include.tar" ${commit} include
        COMMAND "${CMAKE_COMMAND}" -E chdir "${folder}" "${CMAKE_COMMAND}" -E tar xf include.tar
        COMMENT "Taking the headers of ${commit} from the git history"
        VERBATIM)
    add_custom_target(kunci_headers_of_${commit} DEPENDS "${folder}/include/kunci/kunci.hpp")

    # It links no target that has the tree's headers. SYSTEM, since nobody can mend a warning in a release.
    add_library(kunci_of_${commit} INTERFACE)
    add_dependencies(kunci_of_${commit} kunci_headers_of_${commit})
    target_include_directories(kunci_of_${commit} SYSTEM INTERFACE "${folder}/include")
    target_link_libraries(kunci_of_${commit} INTERFACE Threads::Threads kunci::hiredis_client kunci_dev_settings)
    target_compile_features(kunci_of_${commit} INTERFACE cxx_std_20)

    set(engine kunci_compiled_of_${commit})
    set(sources "${PROJECT_SOURCE_DIR}/cmake")
    add_library(${engine} STATIC EXCLUDE_FROM_ALL "${sources}/kunci.cpp" "${sources}/kunci-hiredis.cpp")
    target_link_libraries(${engine} PUBLIC kunci_of_${commit})
    target_compile_definitions(${engine} PUBLIC KUNCI_COMPILED PRIVATE KUNCI_NO_HIREDIS)
    set_source_files_properties("${sources}/kunci.cpp" PROPERTIES COMPILE_OPTIONS -O1)  # the comparison runs it for long
endfunction()

# kunci_add_program_of_release(<target> <commit> [HEADER_ONLY] <source>...): defines no target if the release is missing.
# The tests that need the program fail then, and say why.
function(kunci_add_program_of_release target commit)
    cmake_parse_arguments(PARSE_ARGV 2 arg "HEADER_ONLY" "" "")
    kunci_add_release(${commit})
    if(TARGET kunci_of_${commit})
        add_executable(${target} ${arg_UNPARSED_ARGUMENTS})
        target_link_libraries(${target} PRIVATE kunci_of_${commit})
        if(NOT arg_HEADER_ONLY)
            target_link_libraries(${target} PRIVATE kunci_compiled_of_${commit})
        endif()
    endif()
endfunction()
