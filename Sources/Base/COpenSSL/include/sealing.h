#pragma once
#include <stddef.h>
#include <stdint.h>

// AES-GCM with a key of 16 or 32 bytes, a 12-byte nonce that is used once per key, and a 16-byte tag after the
// ciphertext.

/// Encrypts `count` bytes to `count + 16`. `header` is authenticated but not encrypted. Returns 1 on success.
int nacre_seal(const uint8_t *key, size_t key_count, const uint8_t *nonce, const uint8_t *header, size_t header_count,
               const uint8_t *plain, size_t count, uint8_t *sealed);

/// Decrypts `count + 16` bytes to `count`. Returns 0 if any bit was changed or the key is wrong; `plain` is then
/// invalid.
int nacre_open(const uint8_t *key, size_t key_count, const uint8_t *nonce, const uint8_t *header, size_t header_count,
               const uint8_t *sealed, size_t count, uint8_t *plain);

