#pragma once

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

// Checksums that S3 clients send. `crc` is the checksum of the preceding data, 0 at the start.

/// CRC-32 as in zip and Ethernet: reflected, polynomial 0x04C11DB7.
uint32_t nacre_crc32(uint32_t crc, const void *data, size_t length);

/// CRC-64/NVME: reflected, polynomial 0xAD93D23594C93659.
uint64_t nacre_crc64_nvme(uint64_t crc, const void *data, size_t length);

#ifdef __cplusplus
}
#endif
