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

# kunci_take_files(<variable> <list> <pattern>): moves the files that match out of the list. Some file must match.
function(kunci_take_files variable list pattern)
    set(taken ${${list}})
    list(FILTER taken INCLUDE REGEX "${pattern}")
    if(NOT taken)
        message(FATAL_ERROR "kunci: found no file like ${pattern} in ${PROJECT_SOURCE_DIR}")
    endif()
    list(REMOVE_ITEM ${list} ${taken})
    set(${variable} ${taken} PARENT_SCOPE)
    set(${list} ${${list}} PARENT_SCOPE)
endfunction()

kunci_take_files(KUNCI_EVENT_LOOP_HEADERS KUNCI_CORE_HEADERS
    "^include/kunci/(asio\\.hpp|boost_|adapters/asio/net\\.hpp|adapters/boost_|(adapters/)?callback)")
kunci_take_files(KUNCI_HIREDIS_TLS_HEADERS KUNCI_CORE_HEADERS "^include/kunci/engine/redis/tls/")
# from_urls.hpp stays in the core, because the clients for event loops take URLs.
kunci_take_files(KUNCI_HIREDIS_HEADERS KUNCI_CORE_HEADERS
    "^include/kunci/(hiredis\\.hpp|adapters/hiredis/(clients|connection|definitions)|engine/redis/|(adapters/)?admin)")
