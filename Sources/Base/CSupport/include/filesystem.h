// The file system below a file, and whether the file shares its space.
#pragma once

#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/// Creates a file without a name in the directory. It disappears when it is closed. -1 with errno.
int nacre_open_unnamed(const char *directory);

/// The magic number of the open file's file system, as in statfs(2); 0 when it is unknown.
uint64_t nacre_filesystem(int fd);

/// Makes the file system write later changes in place, and not to new space. The file must be empty. -1 with errno when
/// the file system does not support this.
int nacre_write_in_place(int fd);
/// Whether it writes changes in place: 1, 0, or -1 with errno if files have no such flag.
int nacre_writes_in_place(int fd);

/// Bytes of the file whose space is shared with other files or snapshots; 0 if the file system does not report it.
uint64_t nacre_shared_bytes(int fd);

#ifdef __cplusplus
}
#endif
