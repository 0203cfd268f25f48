# Processes of the last release and of the tree contend for the same locks. The release's headers come from the git history.

set(kunci_last_release 27c95ef0229799aeecb3f7f743e6905330097a01)

find_package(Git QUIET)
set(release_is_missing ON)
if(GIT_FOUND)
    execute_process(COMMAND "${GIT_EXECUTABLE}" -C "${PROJECT_SOURCE_DIR}" cat-file -e "${kunci_last_release}:include"
        RESULT_VARIABLE release_is_missing OUTPUT_QUIET ERROR_QUIET)
endif()
if(release_is_missing)
    message(STATUS "kunci: the test campaign.with-the-last-release is left out. It needs git and the commit "
                   "${kunci_last_release}, which a tarball or a shallow clone does not have.")
    return()
endif()

set(release_folder "${CMAKE_CURRENT_BINARY_DIR}/release-${kunci_last_release}")
add_custom_command(OUTPUT "${release_folder}/include/kunci/kunci.hpp"
    COMMAND "${CMAKE_COMMAND}" -E make_directory "${release_folder}"
    COMMAND "${GIT_EXECUTABLE}" -C "${PROJECT_SOURCE_DIR}" archive -o "${release_folder}/include.tar"
        ${kunci_last_release} include
    COMMAND "${CMAKE_COMMAND}" -E chdir "${release_folder}" "${CMAKE_COMMAND}" -E tar xf include.tar
    COMMENT "Taking the headers of the last release from the git history"
    VERBATIM)

# It links no target that has the tree's headers. SYSTEM, since nobody can mend a warning in a release.
add_executable(kunci_campaign_released_worker campaign/released_worker.cpp "${release_folder}/include/kunci/kunci.hpp")
target_include_directories(kunci_campaign_released_worker SYSTEM PRIVATE "${release_folder}/include")
target_link_libraries(kunci_campaign_released_worker PRIVATE kunci::hiredis_client Threads::Threads kunci_dev_settings)
target_compile_definitions(kunci_campaign_released_worker PRIVATE KUNCI_TEST_LAST_RELEASE)
set_target_properties(kunci_campaign_released_worker PROPERTIES CXX_STANDARD 20 CXX_STANDARD_REQUIRED ON CXX_EXTENSIONS OFF)

target_compile_definitions(kunci_campaign PRIVATE KUNCI_RELEASED_WORKER="$<TARGET_FILE:kunci_campaign_released_worker>")
add_dependencies(kunci_campaign kunci_campaign_released_worker)
add_campaign(with-the-last-release --last-release --class everything --seconds 10)
