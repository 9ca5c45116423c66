#pragma once
#include <stddef.h>
#include <stdint.h>

#include "blocks.h"
#include "copenssl_tls.h"
#include "digest.h"
#include "sealing.h"

// What Nacre uses of OpenSSL 3. Functions return 1 when they succeed.

/// Fills memory with random bytes that cannot be predicted.
int nacre_random(uint8_t *bytes, size_t count);
