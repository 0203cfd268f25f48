# The headers under include/, sorted by what they need:
#   KUNCI_CORE_HEADERS         only the standard library and the system
#   KUNCI_EVENT_LOOP_HEADERS   Asio or Boost, which the program brings along; they belong to the core's target
#   KUNCI_HIREDIS_HEADERS      hiredis
#   KUNCI_HIREDIS_TLS_HEADERS  also OpenSSL; they are included only where there is one

# Only a build that installs or tests the headers must notice a new one. A user's build is spared that check.
set(kunci_watch "")
if(KUNCI_INSTALL OR KUNCI_BUILD_TESTS)
    set(kunci_watch CONFIGURE_DEPENDS)
endif()
string(REGEX REPLACE "[[*?]" "[\\0]" kunci_literal_root "${PROJECT_SOURCE_DIR}")  # the path is no pattern
file(GLOB_RECURSE KUNCI_CORE_HEADERS ${kunci_watch} RELATIVE "${PROJECT_SOURCE_DIR}" "${kunci_literal_root}/include/*.hpp")

# kunci_take_headers(<variable> <pattern>): moves the headers whose paths below include/kunci/ begin so out of the core.
function(kunci_take_headers variable pattern)
    set(taken ${KUNCI_CORE_HEADERS})
    list(FILTER taken INCLUDE REGEX "^include/kunci/(${pattern})")
    if(NOT taken)
        message(FATAL_ERROR "kunci: found no header like ${pattern} in ${PROJECT_SOURCE_DIR}/include")
    endif()
    list(REMOVE_ITEM KUNCI_CORE_HEADERS ${taken})
    set(${variable} ${taken} PARENT_SCOPE)
    set(KUNCI_CORE_HEADERS ${KUNCI_CORE_HEADERS} PARENT_SCOPE)
endfunction()

kunci_take_headers(KUNCI_EVENT_LOOP_HEADERS "asio\\.hpp|boost_|adapters/asio/net\\.hpp|adapters/boost_|(adapters/|engine/)?callback")
kunci_take_headers(KUNCI_HIREDIS_TLS_HEADERS "engine/redis/tls/")
# URLs and their options stay in the core, because the clients for event loops take them.
kunci_take_headers(KUNCI_HIREDIS_HEADERS
    "hiredis\\.hpp|adapters/hiredis/(clients|connection|definitions)|engine/redis/|(adapters/|engine/)?admin")
