# Locks on an Asio event loop, against real servers.

kunci_add_gtest(integration/async)
target_link_libraries(kunci_async_tests PRIVATE kunci_asio)
# Only the callback client has threads of its own, and this suite takes longest to compile.
if(KUNCI_SANITIZE STREQUAL "thread" AND KUNCI_BRIEF_TESTS)
    get_target_property(sources kunci_async_tests SOURCES)
    list(FILTER sources INCLUDE REGEX "/callback_[^/]+$")
    set_target_properties(kunci_async_tests PROPERTIES SOURCES "${sources}")
endif()
kunci_repeat_over_tls(async "Poller.*:AsyncConnections.*:AsyncWaiting.*")
