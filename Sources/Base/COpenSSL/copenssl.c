#include "copenssl.h"
#include "installed.h"

#include <openssl/rand.h>

int nacre_random(uint8_t *bytes, size_t count) { return RAND_priv_bytes_ex(NULL, bytes, count, 0) == 1; }
