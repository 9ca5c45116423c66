// The functions of OpenSSL that are used. The system's library is loaded when it is first needed: linking it to the
// program would add 3 ms to every startup, and many commands do not need it.
#include "installed.h"

#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

// These symbols are hidden, so that the library's internal calls reach its own functions.
#pragma GCC visibility push(hidden)
#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

// This library loads libcrypto, whose functions are found through it too.
static const char *const library_name = "libssl.so.3";

// The library's exit handler would free what other threads still use, or free again when they end.
static void *load() {
    void *library = dlopen(library_name, RTLD_NOW | RTLD_LOCAL);
    void *initialize = library ? dlsym(library, "OPENSSL_init_crypto") : nullptr;
    if (initialize) reinterpret_cast<decltype(&OPENSSL_init_crypto)>(initialize)(OPENSSL_INIT_NO_ATEXIT, nullptr);
    return library;
}

static void *find(const char *function) {
    static void *const library = load();
    void *found = library ? dlsym(library, function) : nullptr;
    if (found) return found;
    fprintf(
        stderr, "nacre: OpenSSL cannot be used, which encrypts and proves keys: %s. Install the package that has %s\n",
        dlerror(), library_name);
    exit(ELIBACC);
}

// Defines a stub with the name of a library function. The stub looks that function up on its first call.
#define CALL(result, name, parameters, arguments) \
    result name parameters { \
        static decltype(&name) const there = reinterpret_cast<decltype(&name)>(find(#name)); \
        return there arguments; \
    }

CALL(int, ASN1_INTEGER_set_uint64, (ASN1_INTEGER *a, uint64_t b), (a, b))
CALL(int, ASN1_TIME_to_tm, (const ASN1_TIME *a, struct tm *b), (a, b))
CALL(void, BIO_clear_flags, (BIO *a, int b), (a, b))
CALL(int, BIO_free, (BIO *a), (a))
CALL(void *, BIO_get_data, (BIO *a), (a))
CALL(int, BIO_get_new_index, (), ())
CALL(BIO_METHOD *, BIO_meth_new, (int a, const char *b), (a, b))
CALL(int, BIO_meth_set_ctrl, (BIO_METHOD *a, long (*b)(BIO *, int, long, void *)), (a, b))
CALL(int, BIO_meth_set_read_ex, (BIO_METHOD *a, int (*b)(BIO *, char *, size_t, size_t *)), (a, b))
CALL(int, BIO_meth_set_write_ex, (BIO_METHOD *a, int (*b)(BIO *, const char *, size_t, size_t *)), (a, b))
CALL(BIO *, BIO_new, (const BIO_METHOD *a), (a))
CALL(BIO *, BIO_new_file, (const char *a, const char *b), (a, b))
CALL(BIO *, BIO_new_mem_buf, (const void *a, int b), (a, b))
CALL(int, BIO_read, (BIO *a, void *b, int c), (a, b, c))
CALL(const BIO_METHOD *, BIO_s_mem, (), ())
CALL(void, BIO_set_data, (BIO *a, void *b), (a, b))
CALL(void, BIO_set_flags, (BIO *a, int b), (a, b))
CALL(void, BIO_set_init, (BIO *a, int b), (a, b))
CALL(void, CRYPTO_free, (void *a, const char *b, int c), (a, b, c))
CALL(void *, CRYPTO_memdup, (const void *a, size_t b, const char *c, int d), (a, b, c, d))
CALL(void, ERR_clear_error, (), ())
CALL(unsigned long, ERR_peek_error, (), ())
CALL(unsigned long, ERR_peek_last_error, (), ())
CALL(const char *, ERR_reason_error_string, (unsigned long a), (a))
CALL(int, EVP_CIPHER_CTX_ctrl, (EVP_CIPHER_CTX *a, int b, int c, void *d), (a, b, c, d))
CALL(void, EVP_CIPHER_CTX_free, (EVP_CIPHER_CTX *a), (a))
CALL(EVP_CIPHER_CTX *, EVP_CIPHER_CTX_new, (), ())
CALL(EVP_CIPHER *, EVP_CIPHER_fetch, (OSSL_LIB_CTX *a, const char *b, const char *c), (a, b, c))
CALL(void, EVP_CIPHER_free, (EVP_CIPHER *a), (a))
CALL(
    int, EVP_CipherInit_ex2,
    (EVP_CIPHER_CTX *a, const EVP_CIPHER *b, const unsigned char *c, const unsigned char *d, int e,
     const OSSL_PARAM *f),
    (a, b, c, d, e, f))
CALL(
    int, EVP_CipherUpdate,
    (EVP_CIPHER_CTX *a, unsigned char *b, int *c, const unsigned char *d, int e), (a, b, c, d, e))
CALL(int, EVP_DecryptFinal_ex, (EVP_CIPHER_CTX *a, unsigned char *b, int *c), (a, b, c))
CALL(
    int, EVP_DecryptInit_ex,
    (EVP_CIPHER_CTX *a, const EVP_CIPHER *b, ENGINE *c, const unsigned char *d, const unsigned char *e),
    (a, b, c, d, e))
CALL(
    int, EVP_DecryptUpdate,
    (EVP_CIPHER_CTX *a, unsigned char *b, int *c, const unsigned char *d, int e), (a, b, c, d, e))
CALL(int, EVP_DigestFinal_ex, (EVP_MD_CTX *a, unsigned char *b, unsigned int *c), (a, b, c))
CALL(int, EVP_DigestInit_ex, (EVP_MD_CTX *a, const EVP_MD *b, ENGINE *c), (a, b, c))
CALL(int, EVP_DigestUpdate, (EVP_MD_CTX *a, const void *b, size_t c), (a, b, c))
CALL(int, EVP_EncryptFinal_ex, (EVP_CIPHER_CTX *a, unsigned char *b, int *c), (a, b, c))
CALL(
    int, EVP_EncryptInit_ex,
    (EVP_CIPHER_CTX *a, const EVP_CIPHER *b, ENGINE *c, const unsigned char *d, const unsigned char *e),
    (a, b, c, d, e))
CALL(
    int, EVP_EncryptUpdate,
    (EVP_CIPHER_CTX *a, unsigned char *b, int *c, const unsigned char *d, int e), (a, b, c, d, e))
CALL(void, EVP_MD_CTX_free, (EVP_MD_CTX *a), (a))
CALL(EVP_MD_CTX *, EVP_MD_CTX_new, (), ())
CALL(int, EVP_MD_is_a, (const EVP_MD *a, const char *b), (a, b))
CALL(
    int, EVP_PBE_scrypt,
    (const char *a, size_t b, const unsigned char *c, size_t d, uint64_t e, uint64_t f, uint64_t g,
     uint64_t h, unsigned char *i, size_t j),
    (a, b, c, d, e, f, g, h, i, j))
CALL(void, EVP_PKEY_CTX_free, (EVP_PKEY_CTX *a), (a))
CALL(EVP_PKEY_CTX *, EVP_PKEY_CTX_new_from_name, (OSSL_LIB_CTX *a, const char *b, const char *c), (a, b, c))
CALL(int, EVP_PKEY_CTX_set_group_name, (EVP_PKEY_CTX *a, const char *b), (a, b))
CALL(void, EVP_PKEY_free, (EVP_PKEY *a), (a))
CALL(int, EVP_PKEY_generate, (EVP_PKEY_CTX *a, EVP_PKEY **b), (a, b))
CALL(int, EVP_PKEY_keygen_init, (EVP_PKEY_CTX *a), (a))
CALL(const EVP_CIPHER *, EVP_aes_128_cbc, (), ())
CALL(const EVP_CIPHER *, EVP_aes_128_gcm, (), ())
CALL(const EVP_CIPHER *, EVP_aes_256_gcm, (), ())
CALL(const EVP_MD *, EVP_md5, (), ())
CALL(const EVP_MD *, EVP_sha1, (), ())
CALL(const EVP_MD *, EVP_sha256, (), ())
CALL(const EVP_MD *, EVP_sha384, (), ())
CALL(
    unsigned char *, HMAC,
    (const EVP_MD *a, const void *b, int c, const unsigned char *d, size_t e, unsigned char *f, unsigned int *g),
    (a, b, c, d, e, f, g))
CALL(void, OPENSSL_cleanse, (void *a, size_t b), (a, b))
CALL(int, OPENSSL_init_ssl, (uint64_t a, const OPENSSL_INIT_SETTINGS *b), (a, b))
CALL(int, OPENSSL_sk_num, (const OPENSSL_STACK *a), (a))
CALL(void *, OPENSSL_sk_value, (const OPENSSL_STACK *a, int b), (a, b))
CALL(EVP_PKEY *, PEM_read_bio_PrivateKey, (BIO *a, EVP_PKEY **b, pem_password_cb *c, void *d), (a, b, c, d))
CALL(X509 *, PEM_read_bio_X509, (BIO *a, X509 **b, pem_password_cb *c, void *d), (a, b, c, d))
CALL(X509_CRL *, PEM_read_bio_X509_CRL, (BIO *a, X509_CRL **b, pem_password_cb *c, void *d), (a, b, c, d))
CALL(
    int, PEM_write_bio_PrivateKey,
    (BIO *a, const EVP_PKEY *b, const EVP_CIPHER *c, const unsigned char *d, int e, pem_password_cb *f, void *g),
    (a, b, c, d, e, f, g))
CALL(int, PEM_write_bio_X509, (BIO *a, const X509 *b), (a, b))
CALL(int, RAND_priv_bytes_ex, (OSSL_LIB_CTX *a, unsigned char *b, size_t c, unsigned int d), (a, b, c, d))
CALL(int, SSL_CTX_check_private_key, (const SSL_CTX *a), (a))
CALL(long, SSL_CTX_ctrl, (SSL_CTX *a, int b, long c, void *d), (a, b, c, d))
CALL(void, SSL_CTX_free, (SSL_CTX *a), (a))
CALL(X509 *, SSL_CTX_get0_certificate, (const SSL_CTX *a), (a))
CALL(X509_STORE *, SSL_CTX_get_cert_store, (const SSL_CTX *a), (a))
CALL(int, SSL_CTX_get_verify_mode, (const SSL_CTX *a), (a))
CALL(int, SSL_CTX_load_verify_file, (SSL_CTX *a, const char *b), (a, b))
CALL(SSL_CTX *, SSL_CTX_new, (const SSL_METHOD *a), (a))
CALL(void, SSL_CTX_set_alpn_select_cb, (SSL_CTX *a, SSL_CTX_alpn_select_cb_func b, void *c), (a, b, c))
CALL(int, SSL_CTX_set_cipher_list, (SSL_CTX *a, const char *b), (a, b))
CALL(int, SSL_CTX_set_ciphersuites, (SSL_CTX *a, const char *b), (a, b))
CALL(void, SSL_CTX_set_client_CA_list, (SSL_CTX *a, struct stack_st_X509_NAME *b), (a, b))
CALL(int, SSL_CTX_set_num_tickets, (SSL_CTX *a, size_t b), (a, b))
CALL(uint64_t, SSL_CTX_set_options, (SSL_CTX *a, uint64_t b), (a, b))
CALL(void, SSL_CTX_set_verify, (SSL_CTX *a, int b, SSL_verify_cb c), (a, b, c))
CALL(int, SSL_CTX_use_PrivateKey, (SSL_CTX *a, EVP_PKEY *b), (a, b))
CALL(int, SSL_CTX_use_PrivateKey_file, (SSL_CTX *a, const char *b, int c), (a, b, c))
CALL(int, SSL_CTX_use_certificate, (SSL_CTX *a, X509 *b), (a, b))
CALL(int, SSL_CTX_use_certificate_chain_file, (SSL_CTX *a, const char *b), (a, b))
CALL(void, SSL_SESSION_free, (SSL_SESSION *a), (a))
CALL(SSL_SESSION *, SSL_SESSION_new, (), ())
CALL(int, SSL_SESSION_set1_master_key, (SSL_SESSION *a, const unsigned char *b, size_t c), (a, b, c))
CALL(int, SSL_SESSION_set_cipher, (SSL_SESSION *a, const SSL_CIPHER *b), (a, b))
CALL(int, SSL_SESSION_set_protocol_version, (SSL_SESSION *a, int b), (a, b))
CALL(long, SSL_ctrl, (SSL *a, int b, long c, void *d), (a, b, c, d))
CALL(int, SSL_do_handshake, (SSL *a), (a))
CALL(void, SSL_free, (SSL *a), (a))
CALL(void, SSL_get0_alpn_selected, (const SSL *a, const unsigned char **b, unsigned int *c), (a, b, c))
CALL(X509_VERIFY_PARAM *, SSL_get0_param, (SSL *a), (a))
CALL(X509 *, SSL_get0_peer_certificate, (const SSL *a), (a))
CALL(struct stack_st_SSL_CIPHER *, SSL_get_ciphers, (const SSL *a), (a))
CALL(int, SSL_get_error, (const SSL *a, int b), (a, b))
CALL(void *, SSL_get_ex_data, (const SSL *a, int b), (a, b))
CALL(long, SSL_get_verify_result, (const SSL *a), (a))
CALL(int, SSL_is_server, (const SSL *a), (a))
CALL(int, SSL_key_update, (SSL *a, int b), (a, b))
CALL(struct stack_st_X509_NAME *, SSL_load_client_CA_file, (const char *a), (a))
CALL(SSL *, SSL_new, (SSL_CTX *a), (a))
CALL(int, SSL_pending, (const SSL *a), (a))
CALL(int, SSL_read_ex, (SSL *a, void *b, size_t c, size_t *d), (a, b, c, d))
CALL(int, SSL_set1_host, (SSL *a, const char *b), (a, b))
CALL(void, SSL_set_accept_state, (SSL *a), (a))
CALL(int, SSL_set_alpn_protos, (SSL *a, const unsigned char *b, unsigned int c), (a, b, c))
CALL(void, SSL_set_bio, (SSL *a, BIO *b, BIO *c), (a, b, c))
CALL(void, SSL_set_connect_state, (SSL *a), (a))
CALL(int, SSL_set_ex_data, (SSL *a, int b, void *c), (a, b, c))
CALL(void, SSL_set_psk_client_callback, (SSL *a, SSL_psk_client_cb_func b), (a, b))
CALL(void, SSL_set_psk_find_session_callback, (SSL *a, SSL_psk_find_session_cb_func b), (a, b))
CALL(void, SSL_set_psk_server_callback, (SSL *a, SSL_psk_server_cb_func b), (a, b))
CALL(void, SSL_set_psk_use_session_callback, (SSL *a, SSL_psk_use_session_cb_func b), (a, b))
CALL(int, SSL_shutdown, (SSL *a), (a))
CALL(int, SSL_version, (const SSL *a), (a))
CALL(int, SSL_write_ex, (SSL *a, const void *b, size_t c, size_t *d), (a, b, c, d))
CALL(const SSL_METHOD *, TLS_client_method, (), ())
CALL(const SSL_METHOD *, TLS_server_method, (), ())
CALL(X509_EXTENSION *, X509V3_EXT_nconf_nid, (CONF *a, X509V3_CTX *b, int c, const char *d), (a, b, c, d))
CALL(int, X509V3_EXT_print, (BIO *a, X509_EXTENSION *b, unsigned long c, int d), (a, b, c, d))
CALL(void, X509V3_set_ctx, (X509V3_CTX *a, X509 *b, X509 *c, X509_REQ *d, X509_CRL *e, int f), (a, b, c, d, e, f))
CALL(void, X509_CRL_free, (X509_CRL *a), (a))
CALL(const ASN1_TIME *, X509_CRL_get0_lastUpdate, (const X509_CRL *a), (a))
CALL(const ASN1_TIME *, X509_CRL_get0_nextUpdate, (const X509_CRL *a), (a))
CALL(X509_NAME *, X509_CRL_get_issuer, (const X509_CRL *a), (a))
CALL(int, X509_CRL_verify, (X509_CRL *a, EVP_PKEY *b), (a, b))
CALL(void, X509_EXTENSION_free, (X509_EXTENSION *a), (a))
CALL(
    int, X509_NAME_add_entry_by_txt,
    (X509_NAME *a, const char *b, int c, const unsigned char *d, int e, int f, int g),
    (a, b, c, d, e, f, g))
CALL(int, X509_NAME_cmp, (const X509_NAME *a, const X509_NAME *b), (a, b))
CALL(int, X509_NAME_get_text_by_NID, (const X509_NAME *a, int b, char *c, int d), (a, b, c, d))
CALL(X509 *, X509_OBJECT_get0_X509, (const X509_OBJECT *a), (a))
CALL(int, X509_STORE_CTX_get_error, (const X509_STORE_CTX *a), (a))
CALL(void, X509_STORE_CTX_set_error, (X509_STORE_CTX *a, int b), (a, b))
CALL(int, X509_STORE_add_cert, (X509_STORE *a, X509 *b), (a, b))
CALL(int, X509_STORE_add_crl, (X509_STORE *a, X509_CRL *b), (a, b))
CALL(struct stack_st_X509_OBJECT *, X509_STORE_get0_objects, (const X509_STORE *a), (a))
CALL(int, X509_STORE_set_flags, (X509_STORE *a, unsigned long b), (a, b))
CALL(int, X509_VERIFY_PARAM_set1_ip_asc, (X509_VERIFY_PARAM *a, const char *b), (a, b))
CALL(int, X509_add_ext, (X509 *a, X509_EXTENSION *b, int c), (a, b, c))
CALL(int, X509_check_host, (X509 *a, const char *b, size_t c, unsigned int d, char **e), (a, b, c, d, e))
CALL(int, X509_check_ip_asc, (X509 *a, const char *b, unsigned int c), (a, b, c))
CALL(int, X509_check_issued, (X509 *a, X509 *b), (a, b))
CALL(int, X509_check_private_key, (const X509 *a, const EVP_PKEY *b), (a, b))
CALL(int, X509_cmp_current_time, (const ASN1_TIME *a), (a))
CALL(int, X509_digest, (const X509 *a, const EVP_MD *b, unsigned char *c, unsigned int *d), (a, b, c, d))
CALL(void, X509_free, (X509 *a), (a))
CALL(const ASN1_TIME *, X509_get0_notAfter, (const X509 *a), (a))
CALL(const ASN1_TIME *, X509_get0_notBefore, (const X509 *a), (a))
CALL(EVP_PKEY *, X509_get0_pubkey, (const X509 *a), (a))
CALL(X509_EXTENSION *, X509_get_ext, (const X509 *a, int b), (a, b))
CALL(int, X509_get_ext_by_NID, (const X509 *a, int b, int c), (a, b, c))
CALL(ASN1_INTEGER *, X509_get_serialNumber, (X509 *a), (a))
CALL(X509_NAME *, X509_get_subject_name, (const X509 *a), (a))
CALL(ASN1_TIME *, X509_getm_notAfter, (const X509 *a), (a))
CALL(ASN1_TIME *, X509_getm_notBefore, (const X509 *a), (a))
CALL(ASN1_TIME *, X509_gmtime_adj, (ASN1_TIME *a, long b), (a, b))
CALL(X509 *, X509_new, (), ())
CALL(int, X509_set_issuer_name, (X509 *a, const X509_NAME *b), (a, b))
CALL(int, X509_set_pubkey, (X509 *a, EVP_PKEY *b), (a, b))
CALL(int, X509_set_version, (X509 *a, long b), (a, b))
CALL(int, X509_sign, (X509 *a, EVP_PKEY *b, const EVP_MD *c), (a, b, c))
CALL(const char *, X509_verify_cert_error_string, (long a), (a))

#pragma GCC visibility pop
