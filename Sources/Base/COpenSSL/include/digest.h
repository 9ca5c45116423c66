#pragma once
#include <stddef.h>
#include <stdint.h>

// Incremental digests. Functions return 1 on success.

enum nacre_digest_kind { nacre_md5 = 0, nacre_sha1 = 1, nacre_sha256 = 2, nacre_sha384 = 3 };
typedef struct nacre_digest nacre_digest;

/// Creates an empty digest. NULL when there is no memory.
nacre_digest *nacre_digest_new(int kind);
void nacre_digest_free(nacre_digest *);
int nacre_digest_add(nacre_digest *, const uint8_t *bytes, size_t count);
/// Writes the digest of all that was added: 16, 20, 32 or 48 bytes. Nothing can be added afterwards.
int nacre_digest_finish(nacre_digest *, uint8_t *digest);
/// Writes the HMAC of `count` bytes under a key.
int nacre_hmac(int kind, const uint8_t *key, size_t key_count, const uint8_t *bytes, size_t count, uint8_t *code);
/// Writes 32 bytes of scrypt, with blocks of 1 KiB (r = 8). Fails if that needs more than 256 MiB.
int nacre_scrypt(
    const uint8_t *password, size_t count, const uint8_t *salt, size_t salt_count, uint64_t blocks, uint64_t passes,
    uint8_t *key);
