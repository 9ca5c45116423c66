// Helpers for root: the owner of the files that it creates, and directories below mounts.
#pragma once

#ifdef __cplusplus
extern "C" {
#endif

/// Files that this thread creates from now on, and threads that it starts, belong to the owner of the directory, so
/// that a service can still use them after root has worked there. Root's privileges do not change. Does nothing for
/// other users. Returns 1 when it has changed anything, which callers may ignore.
int nacre_make_files_for_owner(const char *directory);

/// If root calls it, gives a directory to the owner of another one, for the same reason.
void nacre_give_to_owner(const char *other, const char *directory);

/// Creates a directory that everyone may read, and gives it to the owner of its parent. 0 when it was created, -1 with
/// errno.
int nacre_make_directory(const char *path);

/// Opens the directory that is below a mount, and not what is mounted there: `name` in the directory `parent`. Requires
/// root. -1 with errno.
int nacre_open_covered(const char *parent, const char *name);

#ifdef __cplusplus
}
#endif
