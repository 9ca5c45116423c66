#pragma once
#include <stddef.h>
#include <stdint.h>

// AES-128 in chained blocks (CBC): a key of 16 bytes, 16 to start with, and what is encrypted is filled up to whole blocks.

/// Encrypts `count` bytes to `count / 16 * 16 + 16`. 1 when done.
int nacre_chain_encrypt(const uint8_t *key, const uint8_t *start, const uint8_t *plain, size_t count, uint8_t *sealed);

/// Decrypts `count` bytes to fewer; `plain` has room for `count + 16`. 0 when they do not end as they should.
int nacre_chain_decrypt(const uint8_t *key, const uint8_t *start, const uint8_t *sealed, size_t count, uint8_t *plain,
                        size_t *plain_count);

/// HMAC-SHA256, 32 bytes. 1 when done.
int nacre_sign(const uint8_t *key, size_t key_count, const uint8_t *bytes, size_t count, uint8_t *signature);

/// AES-256 in chained blocks with ciphertext stealing (CBC-CS3), starting with zeros: a key of 32 bytes turns `count`
/// bytes, at least 16, into as many. `encrypts` is 1 or 0. 1 when done.
int nacre_steal_cipher(int encrypts, const uint8_t *key, const uint8_t *input, size_t count, uint8_t *output);
