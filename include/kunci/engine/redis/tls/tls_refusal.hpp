#pragma once

// The messages for TLS failures: what is wrong, and how to fix it. Included only if the build has OpenSSL.

#include <kunci/engine/redis/tls/tls_context.hpp>

#include <arpa/inet.h>
#include <netinet/in.h>
#include <openssl/asn1.h>
#include <openssl/bio.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <openssl/x509_vfy.h>
#include <openssl/x509v3.h>

#include <array>
#include <cstddef>
#include <memory>
#include <new>
#include <string>
#include <string_view>

namespace kunci::detail::redis {

/// Returns the output of `print` in quotes. OpenSSL's print functions reduce untrusted input to ASCII without
/// control characters.
template <typename Print>
[[nodiscard]] std::string quoted_by_openssl(Print print) {
    const OpensslBio text{::BIO_new(::BIO_s_mem())};
    if (!text) throw std::bad_alloc{};
    print(text.get());
    char* begin = nullptr;
    const long size = BIO_get_mem_data(text.get(), &begin);
    return size > 0 ? "'" + std::string{begin, static_cast<std::size_t>(size)} + "'" : "''";
}

[[nodiscard]] inline std::string quoted(const X509_NAME* name) {
    return quoted_by_openssl([name](BIO* text) { ::X509_NAME_print_ex(text, name, 0, XN_FLAG_ONELINE); });
}
[[nodiscard]] inline std::string quoted_time(const ASN1_TIME* time) {
    return quoted_by_openssl([time](BIO* text) { ::ASN1_TIME_print(text, time); });
}
[[nodiscard]] inline std::string quoted(const ASN1_STRING* name) {
    return quoted_by_openssl([name](BIO* text) { ::ASN1_STRING_print_ex(text, name, ASN1_STRFLGS_RFC2253); });
}
[[nodiscard]] inline std::string quoted_address(const ASN1_OCTET_STRING* address) {
    std::array<char, INET6_ADDRSTRLEN> text{};
    const int family = ::ASN1_STRING_length(address) == sizeof(in_addr) ? AF_INET : AF_INET6;
    if (family == AF_INET6 && ::ASN1_STRING_length(address) != sizeof(in6_addr)) return "''";
    ::inet_ntop(family, ::ASN1_STRING_get0_data(address), text.data(), text.size());
    return "'" + std::string{text.data()} + "'";
}

/// Lists the names and addresses that a certificate is valid for.
[[nodiscard]] inline std::string names_in(const X509* certificate) {
    constexpr int most = 5;
    const auto free_names = [](GENERAL_NAMES* names) { ::GENERAL_NAMES_free(names); };
    const std::unique_ptr<GENERAL_NAMES, decltype(free_names)> names{
        static_cast<GENERAL_NAMES*>(::X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)),
        free_names};
    std::string text;
    int count = 0;
    for (int i = 0; names && i < sk_GENERAL_NAME_num(names.get()); ++i) {
        const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), i);
        if (name->type != GEN_DNS && name->type != GEN_IPADD) continue;
        if (++count > most) continue;
        if (count > 1) text += ", ";
        text += name->type == GEN_DNS ? quoted(name->d.dNSName) : quoted_address(name->d.iPAddress);
    }
    if (count > most) text += " and " + std::to_string(count - most) + " more";
    // Without alternative names, the subject's name applies.
    return count != 0 ? text : quoted(::X509_get_subject_name(certificate));
}

/// Explains why the server's certificate is rejected. `name` is the name that it must match.
[[nodiscard]] inline std::string describe_bad_certificate(X509_STORE_CTX* check, const std::string& name) {
    const X509* certificate = ::X509_STORE_CTX_get_current_cert(check);
    const int error = ::X509_STORE_CTX_get_error(check);
    const std::string reason = ::X509_verify_cert_error_string(error);
    if (certificate == nullptr) return "the server's certificate is not accepted: " + reason;
    const std::string which =
        ::X509_STORE_CTX_get_error_depth(check) == 0
            ? "the server's certificate"
            : "the certificate of the server's authority " + quoted(::X509_get_subject_name(certificate));
    switch (error) {
        case X509_V_ERR_HOSTNAME_MISMATCH:
        case X509_V_ERR_IP_ADDRESS_MISMATCH:
            return which + " is for " + names_in(certificate) + ", not for '" + name +
                   "': connect to it by its name, or set tls_server_name to that";
        case X509_V_ERR_CERT_HAS_EXPIRED:
            return which + " has expired on " + quoted_time(::X509_get0_notAfter(certificate)) +
                   ": renew it, or set this machine's clock right";
        case X509_V_ERR_CERT_NOT_YET_VALID:
            return which + " is valid from " + quoted_time(::X509_get0_notBefore(certificate)) +
                   " on: check this machine's clock";
        case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
        case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
        case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
            return which + " is signed by " + quoted(::X509_get_issuer_name(certificate)) +
                   ", which is not trusted: name its certificate with tls_ca_file; for one that everybody "
                   "trusts, install ca-certificates";
        default:
            return which + " is not accepted: " + reason;
    }
}

/// Returns advice for the alert with which a server ended the connection, or an empty string if no setting
/// would help. `asked`: the server requested a client certificate. `shown`: the client presented one.
[[nodiscard]] constexpr std::string_view explain_alert(int alert, bool asked, bool shown) {
    constexpr int certificate_required = 116;  // RFC 8446; OpenSSL has no public name for it
    constexpr std::string_view missing =
        "the server wants a certificate of the client: set tls_cert_file and tls_key_file";
    switch (alert) {
        case certificate_required:
            return missing;
        case SSL_AD_HANDSHAKE_FAILURE:
            return asked && !shown ? missing
                                   : "the server accepts no cipher or certificate that this client has";
        case SSL_AD_BAD_CERTIFICATE:
        case SSL_AD_UNSUPPORTED_CERTIFICATE:
        case SSL_AD_CERTIFICATE_REVOKED:
        case SSL_AD_CERTIFICATE_EXPIRED:
        case SSL_AD_CERTIFICATE_UNKNOWN:
        case SSL_AD_UNKNOWN_CA:
            return shown ? "the server does not accept the certificate in tls_cert_file" : missing;
        case SSL_AD_PROTOCOL_VERSION:
            return "the server has no version of TLS in common with this client, which wants 1.2 or later";
        case SSL_AD_UNRECOGNIZED_NAME:
            return "the server has no certificate for this name: set tls_server_name";
        default:
            return {};
    }
}

}  // namespace kunci::detail::redis
