#pragma once
#include "copenssl_tls.h"

// X.509 certificates in memory. Functions return 1 when they succeed; `nacre_tls_context_why` explains a failure.

typedef struct nacre_certificate nacre_certificate;

/// Reads the first certificate of a PEM text; NULL if there is none.
nacre_certificate *nacre_certificate_read(const char *pem);
void nacre_certificate_free(nacre_certificate *);
/// When the certificate is valid, in seconds since 1970.
int nacre_certificate_validity(const nacre_certificate *, int64_t *start, int64_t *end);
/// Writes the 32 bytes of its SHA-256.
int nacre_certificate_fingerprint(const nacre_certificate *, uint8_t *bytes);
/// Writes the common name of its subject.
int nacre_certificate_subject(const nacre_certificate *, char *text, size_t room);
/// Writes its alternative names, as in `DNS:a, IP Address:10.0.0.1`.
int nacre_certificate_names(const nacre_certificate *, char *text, size_t room);
/// Returns 1 if the certificate is for this host name or address.
int nacre_certificate_covers(const nacre_certificate *, const char *host);
/// Returns 1 if the second certificate names the first as its issuer. The signature is not checked.
int nacre_certificate_issued(const nacre_certificate *issuer, const nacre_certificate *subject);

/// Writes a new self-signed server certificate and its P-256 key as PEM. `names` has the form `DNS:a,IP:10.0.0.1`.
int nacre_certificate_generate(const char *subject, const char *names, int days, char *pem, char *key_pem, size_t room);

/// Sets the certificate to present. Intermediate certificates follow it in the same text.
int nacre_tls_show_pem(nacre_tls_context *, const char *chain_pem, const char *key_pem);
/// Makes an initiator trust this certificate, regardless of its issuer.
int nacre_tls_pin(nacre_tls_context *, const nacre_certificate *);
