#include "digest.h"
#include "installed.h"

#include <limits.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

static const EVP_MD *method(int kind) {
  switch (kind) {
    case nacre_md5: return EVP_md5();
    case nacre_sha1: return EVP_sha1();
    case nacre_sha384: return EVP_sha384();
    default: return EVP_sha256();
  }
}

nacre_digest *nacre_digest_new(int kind) {
  EVP_MD_CTX *context = EVP_MD_CTX_new();
  if (context && EVP_DigestInit_ex(context, method(kind), NULL) == 1) return (nacre_digest *)context;
  EVP_MD_CTX_free(context);
  return NULL;
}

void nacre_digest_free(nacre_digest *digest) { EVP_MD_CTX_free((EVP_MD_CTX *)digest); }

int nacre_digest_add(nacre_digest *digest, const uint8_t *bytes, size_t count) {
  return EVP_DigestUpdate((EVP_MD_CTX *)digest, bytes, count) == 1;
}

int nacre_digest_finish(nacre_digest *digest, uint8_t *bytes) {
  return EVP_DigestFinal_ex((EVP_MD_CTX *)digest, bytes, NULL) == 1;
}

int nacre_hmac(int kind, const uint8_t *key, size_t key_count, const uint8_t *bytes, size_t count, uint8_t *code) {
  // With a null key, OpenSSL would reuse the previous key.
  static const uint8_t none[1];
  if (key_count > INT_MAX) return 0;
  return HMAC(method(kind), key_count ? key : none, (int)key_count, bytes, count, code, NULL) != NULL;
}

int nacre_scrypt(
    const uint8_t *password, size_t count, const uint8_t *salt, size_t salt_count, uint64_t blocks, uint64_t passes,
    uint8_t *key) {
  return EVP_PBE_scrypt((const char *)password, count, salt, salt_count, blocks, 8, passes, 256 << 20, key, 32) == 1;
}
