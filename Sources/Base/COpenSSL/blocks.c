#include "blocks.h"
#include "installed.h"

#include <limits.h>
#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/params.h>

int nacre_chain_encrypt(const uint8_t *key, const uint8_t *start, const uint8_t *plain, size_t count, uint8_t *sealed) {
  if (count > INT_MAX - 16) return 0;
  EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
  int written = 0, rest = 0;
  int done = context && EVP_EncryptInit_ex(context, EVP_aes_128_cbc(), NULL, key, start) == 1 &&
             EVP_EncryptUpdate(context, sealed, &written, plain, (int)count) == 1 &&
             EVP_EncryptFinal_ex(context, sealed + written, &rest) == 1 &&
             (size_t)(written + rest) == count / 16 * 16 + 16;
  EVP_CIPHER_CTX_free(context);
  return done;
}

int nacre_chain_decrypt(const uint8_t *key, const uint8_t *start, const uint8_t *sealed, size_t count, uint8_t *plain,
                        size_t *plain_count) {
  if (count > INT_MAX - 16) return 0;
  EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
  int written = 0, rest = 0;
  int done = context && EVP_DecryptInit_ex(context, EVP_aes_128_cbc(), NULL, key, start) == 1 &&
             EVP_DecryptUpdate(context, plain, &written, sealed, (int)count) == 1 &&
             EVP_DecryptFinal_ex(context, plain + written, &rest) == 1;
  EVP_CIPHER_CTX_free(context);
  *plain_count = done ? (size_t)(written + rest) : 0;
  return done;
}

int nacre_sign(const uint8_t *key, size_t key_count, const uint8_t *bytes, size_t count, uint8_t *signature) {
  unsigned int size = 0;
  return key_count <= INT_MAX && HMAC(EVP_sha256(), key, (int)key_count, bytes, count, signature, &size) && size == 32;
}

int nacre_steal_cipher(int encrypts, const uint8_t *key, const uint8_t *input, size_t count, uint8_t *output) {
  static const uint8_t start[16];
  char order[] = "CS3";
  OSSL_PARAM parameters[] = {OSSL_PARAM_utf8_string(OSSL_CIPHER_PARAM_CTS_MODE, order, sizeof order - 1),
                             OSSL_PARAM_END};
  if (count < 16 || count > INT_MAX) return 0;
  EVP_CIPHER *cipher = EVP_CIPHER_fetch(NULL, "AES-256-CBC-CTS", NULL);
  EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
  int written = 0;
  // This mode takes all bytes in one call, and keeps none back.
  int done = cipher && context && EVP_CipherInit_ex2(context, cipher, key, start, encrypts, parameters) == 1 &&
             EVP_CipherUpdate(context, output, &written, input, (int)count) == 1 && (size_t)written == count;
  EVP_CIPHER_CTX_free(context);
  EVP_CIPHER_free(cipher);
  return done;
}
