// A client for reading from an NBD server, through libnbd. The library is loaded on first use: linking it and its
// twenty dependencies would add 9 ms to every start of the program.
#pragma once

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/// A connection, used by one thread at a time.
typedef struct nbd_handle nacre_nbd;

/// Connects to a URI: nbd://, nbds://, nbd+unix://. NULL when that fails, see `nacre_nbd_error`.
nacre_nbd *nacre_nbd_connect(const char *uri);
/// Ends the connection.
void nacre_nbd_close(nacre_nbd *nbd);

/// The message and the errno of this thread's last failure. ELIBACC if libnbd is not installed.
const char *nacre_nbd_error(void);
int nacre_nbd_errno(void);

/// Bytes of the export; -1 when that fails.
int64_t nacre_nbd_size(nacre_nbd *nbd);

/// Calls `extent` for the first extents of the range, with whether each reads as zeros. If the server has no block
/// status, the whole range is one extent. Returns -1 on failure.
int nacre_nbd_extents(
    nacre_nbd *nbd, uint64_t offset, uint64_t length, void *context,
    void (*extent)(void *context, uint64_t length, int is_zero));

/// Starts a read. The buffer must stay valid until the read or the connection ends. Returns the read's ID, or -1.
int64_t nacre_nbd_read(nacre_nbd *nbd, void *buffer, size_t length, uint64_t offset);
/// Waits up to `milliseconds` for a read. Returns 1 if it is complete, 0 if not, and -1 if it has failed.
int nacre_nbd_wait(nacre_nbd *nbd, int64_t read, int milliseconds);

#ifdef __cplusplus
}
#endif
