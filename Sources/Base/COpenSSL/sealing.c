#include "sealing.h"
#include "installed.h"

#include <limits.h>
#include <openssl/evp.h>

enum { tag_size = 16 };

static const EVP_CIPHER *cipher(size_t key_count) { return key_count == 16 ? EVP_aes_128_gcm() : EVP_aes_256_gcm(); }

int nacre_seal(const uint8_t *key, size_t key_count, const uint8_t *nonce, const uint8_t *header, size_t header_count,
               const uint8_t *plain, size_t count, uint8_t *sealed) {
  if (count > INT_MAX || header_count > INT_MAX) return 0;
  EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
  int written = 0, rest = 0;
  int done = context && EVP_EncryptInit_ex(context, cipher(key_count), NULL, key, nonce) == 1 &&
             (!header_count || EVP_EncryptUpdate(context, NULL, &written, header, (int)header_count) == 1) &&
             EVP_EncryptUpdate(context, sealed, &written, plain, (int)count) == 1 &&
             EVP_EncryptFinal_ex(context, sealed + written, &rest) == 1 && (size_t)(written + rest) == count &&
             EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, tag_size, sealed + count) == 1;
  EVP_CIPHER_CTX_free(context);
  return done;
}

int nacre_open(const uint8_t *key, size_t key_count, const uint8_t *nonce, const uint8_t *header, size_t header_count,
               const uint8_t *sealed, size_t count, uint8_t *plain) {
  if (count > INT_MAX || header_count > INT_MAX) return 0;
  EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
  int written = 0, rest = 0;
  int done = context && EVP_DecryptInit_ex(context, cipher(key_count), NULL, key, nonce) == 1 &&
             (!header_count || EVP_DecryptUpdate(context, NULL, &written, header, (int)header_count) == 1) &&
             EVP_DecryptUpdate(context, plain, &written, sealed, (int)count) == 1 &&
             EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, tag_size, (void *)(sealed + count)) == 1 &&
             EVP_DecryptFinal_ex(context, plain + written, &rest) == 1;
  EVP_CIPHER_CTX_free(context);
  return done;
}
