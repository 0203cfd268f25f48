# Programs that are built against a release of kunci in place of the tree. The release's headers come from the git history.

include_guard()
find_package(Git QUIET)

# kunci_add_program_of_release(<target> <commit> <source>...): defines no target in a clone that lacks the commit, since
# such a clone must still configure. The tests that need the program fail then, and say why.
function(kunci_add_program_of_release target commit)
    execute_process(COMMAND "${GIT_EXECUTABLE}" -C "${PROJECT_SOURCE_DIR}" cat-file -e "${commit}:include"
        RESULT_VARIABLE is_missing OUTPUT_QUIET ERROR_QUIET)
    if(is_missing)
        return()
    endif()
    set(folder "${PROJECT_BINARY_DIR}/tests/release-${commit}")
    if(NOT TARGET kunci_headers_of_${commit})  # several programs share them
        add_custom_command(OUTPUT "${folder}/include/kunci/kunci.hpp"
            COMMAND "${CMAKE_COMMAND}" -E make_directory "${folder}"
            COMMAND "${GIT_EXECUTABLE}" -C "${PROJECT_SOURCE_DIR}" archive -o "${folder}/include.tar" ${commit} include
            COMMAND "${CMAKE_COMMAND}" -E chdir "${folder}" "${CMAKE_COMMAND}" -E tar xf include.tar
            COMMENT "Taking the headers of ${commit} from the git history"
            VERBATIM)
        add_custom_target(kunci_headers_of_${commit} DEPENDS "${folder}/include/kunci/kunci.hpp")
    endif()

    # It links no target that has the tree's headers. SYSTEM, since nobody can mend a warning in a release.
    add_executable(${target} ${ARGN})
    add_dependencies(${target} kunci_headers_of_${commit})
    target_include_directories(${target} SYSTEM PRIVATE "${folder}/include")
    target_link_libraries(${target} PRIVATE Threads::Threads kunci_dev_settings)
    set_target_properties(${target} PROPERTIES CXX_STANDARD 20 CXX_STANDARD_REQUIRED ON CXX_EXTENSIONS OFF)
endfunction()
