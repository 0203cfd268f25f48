# Stands for a package manager's OpenSSL, which sets OpenSSL_VERSION but not OPENSSL_VERSION.
add_library(OpenSSL::Crypto INTERFACE IMPORTED)
add_library(OpenSSL::SSL INTERFACE IMPORTED)
