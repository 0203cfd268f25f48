# Locks on an Asio event loop, against real servers.

kunci_add_gtest(integration/async)
target_link_libraries(kunci_async_tests PRIVATE kunci_asio)
if(NOT KUNCI_SANITIZE)
    kunci_repeat_over_tls(async "Poller.*:AsyncConnections.*:AsyncWaiting.*")
endif()
