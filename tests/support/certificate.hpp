#pragma once

// Where the build has OpenSSL.

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include <atomic>
#include <chrono>
#include <iomanip>
#include <memory>
#include <sstream>
#include <stdexcept>
#include <string>

namespace kunci::test {

/// A certificate made on the spot, with its key.
class Certificate {
  public:
    /// What is in it; an aggregate for designated initialisers.
    struct Content {
        std::string subject = "localhost";
        std::string names = "DNS:localhost,IP:127.0.0.1";          ///< As OpenSSL writes them; empty: none.
        std::chrono::seconds valid_from = -std::chrono::hours{1};  ///< From now.
        std::chrono::seconds valid_until = std::chrono::hours{24};
        int key = EVP_PKEY_ED25519;
        bool is_intermediate = false;  ///< An authority that another has signed.
    };

    /// Signed by itself: an authority.
    explicit Certificate(const Content& content) : Certificate{content, nullptr} {}
    Certificate(const Content& content, const Certificate& authority) : Certificate{content, &authority} {}

    /// Writes them to `path`.crt and `path`.key. A passphrase encrypts the key.
    void write(const std::string& path, std::string passphrase = {}) const {
        const EVP_CIPHER* cipher = passphrase.empty() ? nullptr : ::EVP_aes_128_cbc();
        const BioFile certificate{::BIO_new_file((path + ".crt").c_str(), "w")};
        const BioFile key{::BIO_new_file((path + ".key").c_str(), "w")};
        check(certificate && ::PEM_write_bio_X509(certificate.get(), certificate_.get()) == 1 && key &&
              ::PEM_write_bio_PrivateKey(key.get(), key_.get(), cipher, nullptr, 0, nullptr,
                                         passphrase.data()) == 1);
    }

    /// By which it is found in a directory of authorities.
    [[nodiscard]] std::string hash() const {
        std::ostringstream text;
        text << std::hex << std::setw(8) << std::setfill('0') << ::X509_subject_name_hash(certificate_.get());
        return text.str();
    }

  private:
    // The library has such types too. With them, a change to its sockets would rebuild every suite.
    struct Free {
        void operator()(BIO* file) const { ::BIO_free(file); }
        void operator()(EVP_PKEY* key) const { ::EVP_PKEY_free(key); }
        void operator()(X509* certificate) const { ::X509_free(certificate); }
    };
    using BioFile = std::unique_ptr<BIO, Free>;
    using Key = std::unique_ptr<EVP_PKEY, Free>;

    Certificate(const Content& content, const Certificate* authority)
        : key_{make_key(content.key)}, certificate_{::X509_new()} {
        X509* made = certificate_.get();
        ::X509_set_version(made, 2);  // which is called 3
        static std::atomic<long> last_number{1};
        ::ASN1_INTEGER_set(::X509_get_serialNumber(made), ++last_number);
        ::X509_gmtime_adj(::X509_getm_notBefore(made), content.valid_from.count());
        ::X509_gmtime_adj(::X509_getm_notAfter(made), content.valid_until.count());
        ::X509_set_pubkey(made, key_.get());
        set_name(content.subject);
        const Certificate& signer = authority != nullptr ? *authority : *this;
        ::X509_set_issuer_name(made, ::X509_get_subject_name(signer.certificate_.get()));
        if (authority == nullptr || content.is_intermediate)
            extend(NID_basic_constraints, "critical,CA:TRUE");
        if (!content.names.empty()) extend(NID_subject_alt_name, content.names);
        check(::X509_sign(made, signer.key_.get(), nullptr) > 0);  // as ED25519 wants it
    }

    [[nodiscard]] static Key make_key(int kind) {
        EVP_PKEY* key = nullptr;
        EVP_PKEY_CTX* context = ::EVP_PKEY_CTX_new_id(kind, nullptr);
        check(::EVP_PKEY_keygen_init(context) == 1 && ::EVP_PKEY_keygen(context, &key) == 1);
        ::EVP_PKEY_CTX_free(context);
        return Key{key};
    }

    void set_name(const std::string& common_name) {
        const auto* text = reinterpret_cast<const unsigned char*>(common_name.c_str());
        check(::X509_NAME_add_entry_by_txt(::X509_get_subject_name(certificate_.get()), "CN", MBSTRING_UTF8,
                                           text, -1, -1, 0) == 1);
    }

    void extend(int what, const std::string& value) {
        X509_EXTENSION* extension = ::X509V3_EXT_conf_nid(nullptr, nullptr, what, value.c_str());
        check(extension != nullptr && ::X509_add_ext(certificate_.get(), extension, -1) == 1);
        ::X509_EXTENSION_free(extension);
    }

    static void check(bool done) {
        if (!done)
            throw std::runtime_error(std::string{"no certificate: "} +
                                     ::ERR_error_string(::ERR_get_error(), nullptr));
    }

    Key key_;
    std::unique_ptr<X509, Free> certificate_;
};

}  // namespace kunci::test
