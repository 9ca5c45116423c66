#pragma once
#include <stddef.h>
#include <stdint.h>

// AES in the mode GCM: a key of 16 or 32 bytes, a nonce of 12 that is used once with it, a tag of 16 behind what is encrypted.

/// Encrypts `count` bytes to `count + 16`, vouching for `header` too, which stays readable. 1 when done.
int nacre_seal(const uint8_t *key, size_t key_count, const uint8_t *nonce, const uint8_t *header, size_t header_count,
               const uint8_t *plain, size_t count, uint8_t *sealed);

/// Decrypts `count + 16` bytes to `count`. 0 when any bit is another than it was, or the key is; `plain` then means nothing.
int nacre_open(const uint8_t *key, size_t key_count, const uint8_t *nonce, const uint8_t *header, size_t header_count,
               const uint8_t *sealed, size_t count, uint8_t *plain);

