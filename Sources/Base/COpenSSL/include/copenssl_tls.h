#pragma once
#include <stddef.h>
#include <stdint.h>

// TLS without I/O: the peer's bytes are lent to a session, and bytes for the peer collect in its output. Functions
// return 1 when they succeed. Only one thread at a time may use a session; contexts may be shared once they are set up.

/// What sessions share: role, versions, certificates.
typedef struct nacre_tls_context nacre_tls_context;
/// One end of a connection.
typedef struct nacre_tls nacre_tls;

/// Callbacks from a session to its owner during a handshake.
typedef struct {
    /// Writes the pre-shared key for this label, at most 64 bytes, and returns its length; 0 when there is none.
    size_t (*find_key)(void *owner, const uint8_t *label, size_t count, uint8_t *key);
    /// Chooses one of the offered ALPN protocols, whose names each follow a length byte. Returns its index in that
    /// list, or -1 for none.
    int (*choose_protocol)(void *owner, const uint8_t *offered, size_t count);
} nacre_tls_questions;

/// A context that speaks version 1.3, and 1.2 when `is_lenient`. NULL when there is no memory.
nacre_tls_context *nacre_tls_context_new(int is_acceptor, int is_lenient);
void nacre_tls_context_free(nacre_tls_context *);
/// Replaces the one cipher suite and the key exchange groups of a context that is not lenient.
int nacre_tls_use_algorithms(nacre_tls_context *, const char *suite, const char *groups);
/// Sets the certificate to present. Intermediate certificates follow it in the same file.
int nacre_tls_show_certificate(nacre_tls_context *, const char *certificate_file, const char *key_file);
/// Returns 1 if that certificate has expired.
int nacre_tls_has_expired(const nacre_tls_context *);
/// Requires the peer to present a certificate signed by one of these CAs.
int nacre_tls_require_certificate(nacre_tls_context *, const char *authorities_file);
/// Refuses certificates that the revocation lists (CRLs) in this file name. If the function fails, `text` says why.
int nacre_tls_refuse_revoked(nacre_tls_context *, const char *lists_file, char *text, size_t room);

/// Creates a session. The callbacks in `questions` must outlive it, and may be NULL for an initiator. Returns NULL when
/// there is no memory.
nacre_tls *nacre_tls_new(nacre_tls_context *, const nacre_tls_questions *questions, void *owner);
void nacre_tls_free(nacre_tls *);
/// Sets an initiator's label and pre-shared key. Only a proof of the key is sent, never the key. With `is_named`, the
/// label is a name of at most 128 bytes, which all TLS programs understand. Otherwise the label may be any bytes; this
/// uses the larger hash, and needs TLS 1.3.
int nacre_tls_offer_key(
    nacre_tls *, const uint8_t *label, size_t label_count, const uint8_t *key, size_t key_count, int is_named);
/// Sets the ALPN protocols that an initiator offers, in the form that `choose_protocol` takes.
int nacre_tls_offer_protocols(nacre_tls *, const uint8_t *names, size_t count);
/// Accepts only a certificate for this host name or address.
int nacre_tls_expect_host(nacre_tls *, const char *host);

/// Lends received bytes to the session without copying them. They must stay valid until they are consumed or replaced.
void nacre_tls_lend(nacre_tls *, const uint8_t *bytes, size_t count);
/// How many bytes from the last `nacre_tls_lend` have not been consumed.
size_t nacre_tls_unused(const nacre_tls *);

enum { nacre_tls_more = 0, nacre_tls_failed = -1, nacre_tls_ended = -2 };

/// Continues the handshake: 1 when it is done, `nacre_tls_more` when the peer has to send more, `nacre_tls_failed`.
int nacre_tls_handshake(nacre_tls *);
/// Decrypts into memory. Returns the number of bytes, or a value of the enumeration; `nacre_tls_ended` after the peer's
/// close_notify.
long nacre_tls_read(nacre_tls *, uint8_t *bytes, size_t count);
/// Encrypts bytes, at least one, in records as large as possible.
int nacre_tls_write(nacre_tls *, const uint8_t *bytes, size_t count);
/// Performs a key update: everything that follows is encrypted with the next key.
int nacre_tls_renew_key(nacre_tls *);
/// Sends close_notify to the peer.
void nacre_tls_end(nacre_tls *);

/// Reserves memory for this many bytes of output at once.
int nacre_tls_make_room(nacre_tls *, size_t count);
/// The bytes for the peer.
const uint8_t *nacre_tls_output(const nacre_tls *, size_t *count);
/// Empties the output, and frees its memory when it is larger than `kept`.
void nacre_tls_sent(nacre_tls *, size_t kept);

/// The agreed protocol, with its length; NULL when none was agreed.
const uint8_t *nacre_tls_protocol(const nacre_tls *, size_t *count);
/// The agreed version, such as 0x304 for 1.3.
int nacre_tls_version(const nacre_tls *);
/// The name in the peer's certificate, truncated to `room`. Returns its length, or 0 without a certificate.
size_t nacre_tls_peer_name(const nacre_tls *, char *name, size_t room);
/// Writes the reason for the last failure to `text`, in one line. Returns the number of the alert that the peer sent,
/// -1 when the peer failed to authenticate, or 0.
int nacre_tls_why(const nacre_tls *, char *text, size_t room);
/// Writes the reason for the last failure of a function on a context to `text`.
void nacre_tls_context_why(char *text, size_t room);
