// Another file of the same program. With TLS it sees the headers as OpenSSL 1.1.1 had them at first.

#ifdef KUNCI_TLS
#include <openssl/crypto.h>
#undef OPENSSL_INIT_NO_ATEXIT
#endif

#include <kunci/adapters/hiredis/connection.hpp>
