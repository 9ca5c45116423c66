// An NBD server as a client reads it, through libnbd. The library is loaded when it is first needed: linked to the program it
// would take 9 ms of every start, with the twenty libraries behind it.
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

/// What has failed last in this thread, for people, and its errno. ELIBACC when there is no libnbd.
const char *nacre_nbd_error(void);
int nacre_nbd_errno(void);

/// Bytes of the export; -1 when that fails.
int64_t nacre_nbd_size(nacre_nbd *nbd);

/// Gives `extent` the stretches that the range begins with, and whether they are holes that read as zeros. One of all that was
/// asked for where the server cannot tell. -1 when that fails.
int nacre_nbd_extents(
    nacre_nbd *nbd, uint64_t offset, uint64_t length, void *context,
    void (*extent)(void *context, uint64_t length, int is_zero));

/// Begins to read. The buffer stays until the read has ended or the connection. Its number, or -1 when that fails.
int64_t nacre_nbd_read(nacre_nbd *nbd, void *buffer, size_t length, uint64_t offset);
/// Waits up to so many milliseconds for the end of a read: 1 when it has ended, 0 when not, -1 when it has failed.
int nacre_nbd_wait(nacre_nbd *nbd, int64_t read, int milliseconds);

#ifdef __cplusplus
}
#endif
