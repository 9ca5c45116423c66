#include "copenssl_tls.h"
#include "installed.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <string.h>

struct nacre_tls {
    SSL *ssl;
    const nacre_tls_questions *questions;
    void *owner;
    // Bytes received from the peer. The memory belongs to the session's owner.
    const uint8_t *input;
    size_t unused;
    uint8_t *output;
    size_t output_count, output_room;
    // An initiator's label and key.
    uint8_t *label;
    size_t label_count;
    uint8_t key[64];
    size_t key_count;
    // The error of the operation that failed.
    unsigned long error;
};

// The text for an error.
static void describe(unsigned long error, char *text, size_t room) {
    const char *reason = ERR_reason_error_string(error);
    if (ERR_SYSTEM_ERROR(error)) reason = strerror(ERR_GET_REASON(error));
    strncpy(text, reason ? reason : "unknown error", room - 1);
    text[room - 1] = 0;
}

// MARK: Bytes

int nacre_tls_make_room(nacre_tls *tls, size_t count) {
    if (tls->output_room - tls->output_count >= count) return 1;
    size_t room = tls->output_count + count;
    if (room < 2 * tls->output_room) room = 2 * tls->output_room;
    uint8_t *larger = realloc(tls->output, room);
    if (!larger) return 0;
    tls->output = larger;
    tls->output_room = room;
    return 1;
}

static int put(BIO *bio, const char *bytes, size_t count, size_t *written) {
    nacre_tls *tls = BIO_get_data(bio);
    if (!nacre_tls_make_room(tls, count)) return 0;
    memcpy(tls->output + tls->output_count, bytes, count);
    tls->output_count += count;
    *written = count;
    return 1;
}

static int get(BIO *bio, char *bytes, size_t count, size_t *read) {
    nacre_tls *tls = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    *read = count < tls->unused ? count : tls->unused;
    if (*read == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    memcpy(bytes, tls->input, *read);
    tls->input += *read;
    tls->unused -= *read;
    return 1;
}

static long control(BIO *bio, int command, long number, void *pointer) {
    (void)bio, (void)number, (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

static pthread_once_t once = PTHREAD_ONCE_INIT;
static BIO_METHOD *method;

static void make_method(void) {
    // The host's configuration files do not affect what Nacre speaks, and reading them takes time.
    OPENSSL_init_ssl(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
    method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "nacre");
    if (!method) return;
    BIO_meth_set_write_ex(method, put);
    BIO_meth_set_read_ex(method, get);
    BIO_meth_set_ctrl(method, control);
}

// MARK: Keys

static SSL_SESSION *session_of_key(SSL *ssl, const uint8_t *key, size_t count) {
    // The key has the hash of the context's only cipher suite for version 1.3, which comes first.
    const SSL_CIPHER *cipher = sk_SSL_CIPHER_value(SSL_get_ciphers(ssl), 0);
    SSL_SESSION *session = SSL_SESSION_new();
    if (session && cipher && SSL_SESSION_set1_master_key(session, key, count) && SSL_SESSION_set_cipher(session, cipher)
        && SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION))
        return session;
    SSL_SESSION_free(session);
    return NULL;
}

static int use_key(SSL *ssl, const EVP_MD *hash, const unsigned char **label, size_t *count, SSL_SESSION **session) {
    nacre_tls *tls = SSL_get_app_data(ssl);
    *session = NULL;
    // OpenSSL asks again when the peer has chosen. If the peer's hash is not that of the key, the handshake continues
    // without the key, and so fails.
    if (hash && !EVP_MD_is_a(hash, "SHA384")) return 1;
    *label = tls->label;
    *count = tls->label_count;
    *session = session_of_key(ssl, tls->key, tls->key_count);
    return *session != NULL;
}

static int find_key(SSL *ssl, const unsigned char *label, size_t count, SSL_SESSION **session) {
    nacre_tls *tls = SSL_get_app_data(ssl);
    uint8_t key[64];
    size_t key_count = tls->questions->find_key(tls->owner, label, count, key);
    *session = key_count ? session_of_key(ssl, key, key_count) : NULL;
    OPENSSL_cleanse(key, sizeof key);
    return key_count == 0 || *session != NULL;
}

static unsigned use_named_key(
    SSL *ssl, const char *hint, char *name, unsigned name_room, unsigned char *key, unsigned key_room) {
    nacre_tls *tls = SSL_get_app_data(ssl);
    (void)hint;
    if (tls->label_count >= name_room || tls->key_count > key_room) return 0;
    memcpy(name, tls->label, tls->label_count);
    name[tls->label_count] = 0;
    memcpy(key, tls->key, tls->key_count);
    return (unsigned)tls->key_count;
}

static unsigned find_named_key(SSL *ssl, const char *name, unsigned char *key, unsigned room) {
    nacre_tls *tls = SSL_get_app_data(ssl);
    if (room < sizeof tls->key) return 0;
    return (unsigned)tls->questions->find_key(tls->owner, (const uint8_t *)name, strlen(name), key);
}

int nacre_tls_offer_key(
    nacre_tls *tls, const uint8_t *label, size_t label_count, const uint8_t *key, size_t key_count, int is_named) {
    if (label_count == 0 || key_count == 0 || key_count > sizeof tls->key || tls->label) return 0;
    if (!(tls->label = OPENSSL_memdup(label, label_count))) return 0;
    tls->label_count = label_count;
    memcpy(tls->key, key, key_count);
    tls->key_count = key_count;
    if (is_named)
        SSL_set_psk_client_callback(tls->ssl, use_named_key);
    else
        SSL_set_psk_use_session_callback(tls->ssl, use_key);
    return 1;
}

// MARK: Protocols

static int choose_protocol(
    SSL *ssl, const unsigned char **chosen, unsigned char *count, const unsigned char *offered, unsigned size,
    void *argument) {
    (void)argument;
    nacre_tls *tls = SSL_get_app_data(ssl);
    if (!tls->questions || !tls->questions->choose_protocol) return SSL_TLSEXT_ERR_NOACK;
    int place = tls->questions->choose_protocol(tls->owner, offered, size);
    if (place < 0) return SSL_TLSEXT_ERR_ALERT_FATAL;
    for (unsigned at = 0; at < size; at += 1u + offered[at], place--) {
        if (place) continue;
        *chosen = offered + at + 1;
        *count = offered[at];
        return SSL_TLSEXT_ERR_OK;
    }
    return SSL_TLSEXT_ERR_ALERT_FATAL;
}

int nacre_tls_offer_protocols(nacre_tls *tls, const uint8_t *names, size_t count) {
    return SSL_set_alpn_protos(tls->ssl, names, (unsigned)count) == 0;
}

const uint8_t *nacre_tls_protocol(const nacre_tls *tls, size_t *count) {
    const unsigned char *name;
    unsigned length;
    SSL_get0_alpn_selected(tls->ssl, &name, &length);
    *count = length;
    return name;
}

// MARK: Contexts

nacre_tls_context *nacre_tls_context_new(int is_acceptor, int is_lenient) {
    pthread_once(&once, make_method);
    ERR_clear_error();
    SSL_CTX *context = method ? SSL_CTX_new(is_acceptor ? TLS_server_method() : TLS_client_method()) : NULL;
    if (!context) return NULL;
    SSL_CTX_set_min_proto_version(context, is_lenient ? TLS1_2_VERSION : TLS1_3_VERSION);
    // Every connection authenticates in full: no tickets, no resumption, no data before the handshake is done.
    SSL_CTX_set_options(
        context, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_num_tickets(context, 0);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    // Idle connections keep no buffers.
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_dh_auto(context, 1);
    // An initiator that trusts no authority accepts no certificate. Without this, it would accept any certificate
    // instead of authentication by key.
    if (!is_acceptor) SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_alpn_select_cb(context, choose_protocol, NULL);
    // For version 1.2, only ciphers with forward secrecy.
    int is_set = is_lenient ? SSL_CTX_set_cipher_list(
                                  context, "ECDHE+AESGCM:ECDHE+CHACHA20:DHE+AESGCM:kECDHEPSK+CHACHA20:kDHEPSK+AESGCM:"
                                           "kECDHEPSK+AES:!aNULL:!SHA1")
                            : SSL_CTX_set_ciphersuites(context, "TLS_AES_256_GCM_SHA384")
                                && SSL_CTX_set1_groups_list(context, "X25519:P-256");
    if (is_set) return (nacre_tls_context *)context;
    SSL_CTX_free(context);
    return NULL;
}

int nacre_tls_use_algorithms(nacre_tls_context *context, const char *suite, const char *groups) {
    return SSL_CTX_set_ciphersuites((SSL_CTX *)context, suite) && SSL_CTX_set1_groups_list((SSL_CTX *)context, groups);
}

void nacre_tls_context_free(nacre_tls_context *context) { SSL_CTX_free((SSL_CTX *)context); }

int nacre_tls_show_certificate(nacre_tls_context *context, const char *certificate_file, const char *key_file) {
    SSL_CTX *ctx = (SSL_CTX *)context;
    ERR_clear_error();
    return SSL_CTX_use_certificate_chain_file(ctx, certificate_file) == 1
        && SSL_CTX_use_PrivateKey_file(ctx, key_file, SSL_FILETYPE_PEM) == 1 && SSL_CTX_check_private_key(ctx) == 1;
}

int nacre_tls_has_expired(const nacre_tls_context *context) {
    const X509 *own = SSL_CTX_get0_certificate((const SSL_CTX *)context);
    return own && X509_cmp_current_time(X509_get0_notAfter(own)) < 0;
}

int nacre_tls_require_certificate(nacre_tls_context *context, const char *authorities_file) {
    SSL_CTX *ctx = (SSL_CTX *)context;
    ERR_clear_error();
    if (SSL_CTX_load_verify_file(ctx, authorities_file) != 1) return 0;
    // Clients choose among their certificates by the names of these CAs.
    SSL_CTX_set_client_CA_list(ctx, SSL_load_client_CA_file(authorities_file));
    SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    return 1;
}

// A CA without a revocation list has revoked nothing, as in GnuTLS.
static int pass_unlisted(int is_good, X509_STORE_CTX *verification) {
    if (is_good || X509_STORE_CTX_get_error(verification) != X509_V_ERR_UNABLE_TO_GET_CRL) return is_good;
    X509_STORE_CTX_set_error(verification, X509_V_OK);
    return 1;
}

// Returns what is wrong with a revocation list, or X509_V_OK. For a list from an unknown CA, returns
// X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT.
static int judge(X509_STORE *store, X509_CRL *list) {
    int fault = X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT;
    STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(store);
    for (int n = 0; n < sk_X509_OBJECT_num(objects); n++) {
        X509 *authority = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, n));
        if (!authority || X509_NAME_cmp(X509_get_subject_name(authority), X509_CRL_get_issuer(list)) != 0) continue;
        EVP_PKEY *key = X509_get0_pubkey(authority);
        fault = key && X509_CRL_verify(list, key) == 1 ? X509_V_OK : X509_V_ERR_CRL_SIGNATURE_FAILURE;
        if (fault == X509_V_OK) break;
    }
    if (fault != X509_V_OK) return fault;
    const ASN1_TIME *end = X509_CRL_get0_nextUpdate(list);
    if (X509_cmp_current_time(X509_CRL_get0_lastUpdate(list)) > 0) return X509_V_ERR_CRL_NOT_YET_VALID;
    return end && X509_cmp_current_time(end) < 0 ? X509_V_ERR_CRL_HAS_EXPIRED : X509_V_OK;
}

int nacre_tls_refuse_revoked(nacre_tls_context *context, const char *lists_file, char *text, size_t room) {
    SSL_CTX *ctx = (SSL_CTX *)context;
    X509_STORE *store = SSL_CTX_get_cert_store(ctx);
    ERR_clear_error();
    BIO *file = BIO_new_file(lists_file, "r");
    X509_CRL *list;
    int known = 0, fault = X509_V_OK, count = 0;
    while (file && fault == X509_V_OK && (list = PEM_read_bio_X509_CRL(file, NULL, NULL, NULL))) {
        count++;
        fault = judge(store, list);
        if (fault == X509_V_OK) known++;
        if (fault == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT) fault = X509_V_OK;
        if (fault == X509_V_OK && X509_STORE_add_crl(store, list) != 1) fault = X509_V_ERR_OUT_OF_MEM;
        X509_CRL_free(list);
    }
    BIO_free(file);
    unsigned long error = ERR_peek_error();
    int is_whole = count > 0 && ERR_GET_LIB(error) == ERR_LIB_PEM && ERR_GET_REASON(error) == PEM_R_NO_START_LINE;
    if (fault != X509_V_OK)
        strncpy(text, X509_verify_cert_error_string(fault), room - 1);
    else if (!is_whole)
        describe(error, text, room);
    else if (!known)
        strncpy(text, "it is the list of another authority", room - 1);
    text[room - 1] = 0;
    ERR_clear_error();
    if (fault != X509_V_OK || !is_whole || !known) return 0;
    SSL_CTX_set_verify(ctx, SSL_CTX_get_verify_mode(ctx), pass_unlisted);
    return X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
}

// MARK: Sessions

nacre_tls *nacre_tls_new(nacre_tls_context *context, const nacre_tls_questions *questions, void *owner) {
    ERR_clear_error();
    nacre_tls *tls = calloc(1, sizeof *tls);
    if (!tls) return NULL;
    tls->questions = questions;
    tls->owner = owner;
    tls->ssl = SSL_new((SSL_CTX *)context);
    BIO *bio = tls->ssl ? BIO_new(method) : NULL;
    if (!bio) {
        nacre_tls_free(tls);
        return NULL;
    }
    BIO_set_data(bio, tls);
    BIO_set_init(bio, 1);
    SSL_set_bio(tls->ssl, bio, bio);
    SSL_set_app_data(tls->ssl, tls);
    if (!SSL_is_server(tls->ssl)) {
        SSL_set_connect_state(tls->ssl);
        return tls;
    }
    SSL_set_accept_state(tls->ssl);
    if (questions && questions->find_key) {
        if (SSL_get_min_proto_version(tls->ssl) == TLS1_3_VERSION)
            SSL_set_psk_find_session_callback(tls->ssl, find_key);
        else
            SSL_set_psk_server_callback(tls->ssl, find_named_key);
    }
    return tls;
}

void nacre_tls_free(nacre_tls *tls) {
    if (!tls) return;
    SSL_free(tls->ssl);
    OPENSSL_cleanse(tls->key, sizeof tls->key);
    OPENSSL_free(tls->label);
    free(tls->output);
    free(tls);
}

int nacre_tls_expect_host(nacre_tls *tls, const char *host) {
    X509_VERIFY_PARAM *wanted = SSL_get0_param(tls->ssl);
    if (X509_VERIFY_PARAM_set1_ip_asc(wanted, host) == 1) return 1;
    ERR_clear_error();
    return SSL_set_tlsext_host_name(tls->ssl, host) == 1 && SSL_set1_host(tls->ssl, host) == 1;
}

void nacre_tls_lend(nacre_tls *tls, const uint8_t *bytes, size_t count) {
    tls->input = bytes;
    tls->unused = count;
}

size_t nacre_tls_unused(const nacre_tls *tls) { return tls->unused; }

/// Translates an OpenSSL result into one of ours.
static int outcome(nacre_tls *tls, int result) {
    switch (SSL_get_error(tls->ssl, result)) {
    case SSL_ERROR_WANT_READ: return nacre_tls_more;
    case SSL_ERROR_ZERO_RETURN: return nacre_tls_ended;
    default: tls->error = ERR_peek_last_error(); return nacre_tls_failed;
    }
}

int nacre_tls_handshake(nacre_tls *tls) {
    ERR_clear_error();
    int result = SSL_do_handshake(tls->ssl);
    return result == 1 ? 1 : outcome(tls, result);
}

long nacre_tls_read(nacre_tls *tls, uint8_t *bytes, size_t count) {
    // OpenSSL would allocate a buffer only to find that nothing has arrived.
    if (tls->unused == 0 && SSL_pending(tls->ssl) == 0) return nacre_tls_more;
    size_t read = 0;
    ERR_clear_error();
    int result = SSL_read_ex(tls->ssl, bytes, count, &read);
    return result == 1 ? (long)read : outcome(tls, result);
}

int nacre_tls_write(nacre_tls *tls, const uint8_t *bytes, size_t count) {
    size_t written = 0;
    ERR_clear_error();
    int result = SSL_write_ex(tls->ssl, bytes, count, &written);
    if (result == 1) return 1;
    outcome(tls, result);
    return 0;
}

int nacre_tls_renew_key(nacre_tls *tls) {
    ERR_clear_error();
    if (SSL_version(tls->ssl) < TLS1_3_VERSION || SSL_key_update(tls->ssl, SSL_KEY_UPDATE_NOT_REQUESTED) == 1) return 1;
    tls->error = ERR_peek_last_error();
    return 0;
}

void nacre_tls_end(nacre_tls *tls) {
    ERR_clear_error();
    SSL_shutdown(tls->ssl);
}

const uint8_t *nacre_tls_output(const nacre_tls *tls, size_t *count) {
    *count = tls->output_count;
    return tls->output;
}

void nacre_tls_sent(nacre_tls *tls, size_t kept) {
    tls->output_count = 0;
    if (tls->output_room <= kept) return;
    free(tls->output);
    tls->output = NULL;
    tls->output_room = 0;
}

int nacre_tls_version(const nacre_tls *tls) { return SSL_version(tls->ssl); }

size_t nacre_tls_peer_name(const nacre_tls *tls, char *name, size_t room) {
    X509 *certificate = SSL_get0_peer_certificate(tls->ssl);
    if (!certificate) return 0;
    int count = X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), NID_commonName, name, (int)room);
    return count < 0 ? 0 : (size_t)count;
}

// MARK: Errors

int nacre_tls_why(const nacre_tls *tls, char *text, size_t room) {
    describe(tls->error, text, room);
    if (ERR_GET_LIB(tls->error) != ERR_LIB_SSL) return 0;
    int reason = ERR_GET_REASON(tls->error);
    switch (reason) {
    case SSL_R_CERTIFICATE_VERIFY_FAILED:
        strncpy(text, X509_verify_cert_error_string(SSL_get_verify_result(tls->ssl)), room - 1);
        text[room - 1] = 0;
        return -1;
    case SSL_R_BINDER_DOES_NOT_VERIFY:
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
    // An acceptor without a certificate gives this error when the peer offered no key.
    case SSL_R_NO_SUITABLE_SIGNATURE_ALGORITHM: return -1;
    // Alerts that the peer sent.
    default: return reason > SSL_AD_REASON_OFFSET ? reason - SSL_AD_REASON_OFFSET : 0;
    }
}

void nacre_tls_context_why(char *text, size_t room) {
    // The first error is the most specific: later ones only name the functions that passed it on.
    describe(ERR_peek_error(), text, room);
    ERR_clear_error();
}
