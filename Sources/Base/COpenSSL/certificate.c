#include "certificate.h"
#include "copenssl.h"
#include "installed.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <time.h>

// Without a password, OpenSSL would ask for one on the terminal.
static char no_password[] = "";

// Moves the contents of a memory BIO to a C string.
static int take_text(BIO *memory, char *text, size_t room) {
    int count = BIO_read(memory, text, (int)room - 1);
    text[count > 0 ? count : 0] = 0;
    return count > 0 && (size_t)count < room - 1;
}

// MARK: Reading

nacre_certificate *nacre_certificate_read(const char *pem) {
    BIO *text = BIO_new_mem_buf(pem, -1);
    X509 *certificate = text ? PEM_read_bio_X509(text, NULL, NULL, no_password) : NULL;
    BIO_free(text);
    return (nacre_certificate *)certificate;
}

void nacre_certificate_free(nacre_certificate *certificate) { X509_free((X509 *)certificate); }

static int read_time(const ASN1_TIME *time, int64_t *seconds) {
    struct tm parts;
    if (ASN1_TIME_to_tm(time, &parts) != 1) return 0;
    *seconds = timegm(&parts);
    return 1;
}

int nacre_certificate_validity(const nacre_certificate *certificate, int64_t *start, int64_t *end) {
    const X509 *x509 = (const X509 *)certificate;
    return read_time(X509_get0_notBefore(x509), start) && read_time(X509_get0_notAfter(x509), end);
}

int nacre_certificate_fingerprint(const nacre_certificate *certificate, uint8_t *bytes) {
    return X509_digest((const X509 *)certificate, EVP_sha256(), bytes, NULL);
}

int nacre_certificate_subject(const nacre_certificate *certificate, char *text, size_t room) {
    const X509_NAME *subject = X509_get_subject_name((const X509 *)certificate);
    return X509_NAME_get_text_by_NID(subject, NID_commonName, text, (int)room) > 0;
}

int nacre_certificate_names(const nacre_certificate *certificate, char *text, size_t room) {
    const X509 *x509 = (const X509 *)certificate;
    X509_EXTENSION *names = X509_get_ext(x509, X509_get_ext_by_NID(x509, NID_subject_alt_name, -1));
    BIO *memory = BIO_new(BIO_s_mem());
    int is_done = names && memory && X509V3_EXT_print(memory, names, 0, 0) == 1 && take_text(memory, text, room);
    BIO_free(memory);
    return is_done;
}

int nacre_certificate_covers(const nacre_certificate *certificate, const char *host) {
    X509 *x509 = (X509 *)certificate;
    // A leading dot would match all names of a domain.
    return X509_check_ip_asc(x509, host, 0) == 1 || (host[0] != '.' && X509_check_host(x509, host, 0, 0, NULL) == 1);
}

int nacre_certificate_issued(const nacre_certificate *issuer, const nacre_certificate *subject) {
    return X509_check_issued((X509 *)issuer, (X509 *)subject) == X509_V_OK;
}

// MARK: Generating

static EVP_PKEY *generate_key(void) {
    EVP_PKEY *key = NULL;
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, "EC", NULL);
    if (context && EVP_PKEY_keygen_init(context) == 1 && EVP_PKEY_CTX_set_group_name(context, "P-256") == 1)
        EVP_PKEY_generate(context, &key);
    EVP_PKEY_CTX_free(context);
    return key;
}

static int add_extension(X509 *certificate, int kind, const char *value) {
    X509V3_CTX context = {0};
    X509V3_set_ctx(&context, certificate, certificate, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_nconf_nid(NULL, &context, kind, value);
    int is_added = extension && X509_add_ext(certificate, extension, -1);
    X509_EXTENSION_free(extension);
    return is_added;
}

static int fill(X509 *certificate, EVP_PKEY *key, const char *subject, const char *names, int days) {
    // Firefox refuses two certificates with the same issuer and serial number.
    uint64_t serial;
    const long day = 86400;
    X509_NAME *name = X509_get_subject_name(certificate);
    return X509_set_version(certificate, X509_VERSION_3) && nacre_random((uint8_t *)&serial, sizeof serial)
        && ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), serial | 1)
        // A client's clock may be behind.
        && X509_gmtime_adj(X509_getm_notBefore(certificate), -day)
        && X509_gmtime_adj(X509_getm_notAfter(certificate), days * day)
        && X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_UTF8, (const unsigned char *)subject, -1, -1, 0)
        && X509_set_issuer_name(certificate, name) && X509_set_pubkey(certificate, key)
        && add_extension(certificate, NID_basic_constraints, "critical,CA:FALSE")
        && add_extension(certificate, NID_ext_key_usage, "serverAuth")
        && add_extension(certificate, NID_subject_key_identifier, "hash")
        && add_extension(certificate, NID_subject_alt_name, names) && X509_sign(certificate, key, EVP_sha256()) > 0;
}

int nacre_certificate_generate(
    const char *subject, const char *names, int days, char *pem, char *key_pem, size_t room) {
    ERR_clear_error();
    EVP_PKEY *key = generate_key();
    X509 *certificate = X509_new();
    BIO *memory = BIO_new(BIO_s_mem());
    int is_done = key && certificate && memory && fill(certificate, key, subject, names, days)
        && PEM_write_bio_X509(memory, certificate) && take_text(memory, pem, room)
        && PEM_write_bio_PrivateKey(memory, key, NULL, NULL, 0, NULL, NULL) && take_text(memory, key_pem, room);
    BIO_free(memory);
    X509_free(certificate);
    EVP_PKEY_free(key);
    return is_done;
}

// MARK: Contexts

static int use_chain(SSL_CTX *context, BIO *text) {
    int count = 0;
    for (X509 *next; (next = PEM_read_bio_X509(text, NULL, NULL, no_password)); count++) {
        long is_used = count ? SSL_CTX_add1_chain_cert(context, next) : SSL_CTX_use_certificate(context, next);
        X509_free(next);
        if (is_used != 1) return 0;
    }
    // This error only marks the end of the text.
    if (count == 0 || ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) return 0;
    ERR_clear_error();
    return 1;
}

static int use_private_key(SSL_CTX *context, BIO *text) {
    EVP_PKEY *key = PEM_read_bio_PrivateKey(text, NULL, NULL, no_password);
    int is_used = key && X509_check_private_key(SSL_CTX_get0_certificate(context), key) == 1
        && SSL_CTX_use_PrivateKey(context, key) == 1;
    EVP_PKEY_free(key);
    return is_used;
}

int nacre_tls_show_pem(nacre_tls_context *context, const char *chain_pem, const char *key_pem) {
    ERR_clear_error();
    BIO *chain = BIO_new_mem_buf(chain_pem, -1), *key = BIO_new_mem_buf(key_pem, -1);
    int is_done = chain && key && use_chain((SSL_CTX *)context, chain) && use_private_key((SSL_CTX *)context, key);
    BIO_free(chain);
    BIO_free(key);
    return is_done;
}

int nacre_tls_pin(nacre_tls_context *context, const nacre_certificate *certificate) {
    X509_STORE *store = SSL_CTX_get_cert_store((SSL_CTX *)context);
    return X509_STORE_add_cert(store, (X509 *)certificate)
        && X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_NO_CHECK_TIME);
}
