// Only those functions that Swift needs and that cannot be written or called in Swift.
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "checksums.h"
#include "filesystem.h"
#include "netlink.h"
#include "program.h"
#include "administrator.h"
#include "spinning.h"

#ifdef __cplusplus
extern "C" {
#endif

/// CRC-32C (Castagnoli, reflected, polynomial 0x1EDC6F41) of `length` bytes, continuing from `crc`.
/// `crc` is the plain checksum of what came before (0 at the start); inversion is done inside, so that
/// `nacre_crc32c(nacre_crc32c(0, a), b)` equals the checksum of a followed by b.
uint32_t nacre_crc32c(uint32_t crc, const void *data, size_t length);

/// Returns unused memory to the system, and unmaps all code pages until they run again. This also removes a debugger's
/// breakpoints.
void nacre_memory_give_back(void);

/// Keeps each page of the program and its libraries in memory once it has been used. Returns 0 or an errno.
int nacre_memory_lock_code(void);

/// Sets PR_SET_IO_FLUSHER for this thread, and for the threads and programs that it starts.
void nacre_memory_become_io_flusher(void);

/// Drops CAP_SYS_RESOURCE for this thread, and for the threads and programs that it starts.
void nacre_memory_drop_capability(void);

/// Returns roughly this many bytes of free heap to the system, if the program uses tcmalloc.
void nacre_memory_trim(size_t bytes);

/// Switches off Swift's exclusivity checks for the whole process, in code that was compiled with them, such as
/// libraries.
void nacre_trust_exclusivity(void);

#ifdef __cplusplus
}
#endif
