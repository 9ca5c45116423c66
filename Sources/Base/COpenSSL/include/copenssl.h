#pragma once
#include <stddef.h>
#include <stdint.h>

#include "blocks.h"
#include "certificate.h"
#include "copenssl_tls.h"
#include "digest.h"
#include "sealing.h"

// The parts of OpenSSL 3 that Nacre uses. Functions return 1 on success.

/// Fills memory with cryptographically secure random bytes.
int nacre_random(uint8_t *bytes, size_t count);
