#define _GNU_SOURCE
#include "filesystem.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>

int nacre_open_unnamed(const char *directory) { return open(directory, O_RDWR | O_TMPFILE | O_CLOEXEC, 0600); }

uint64_t nacre_filesystem(int fd) {
    struct statfs info;
    return fstatfs(fd, &info) == 0 ? (uint64_t)(uint32_t)info.f_type : 0;
}

int nacre_writes_in_place(int fd) {
    int flags = 0;
    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0) return -1;
    return (flags & FS_NOCOW_FL) != 0;
}

int nacre_write_in_place(int fd) {
    int flags = 0;
    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0) return -1;
    flags = (flags & ~FS_COMPR_FL) | FS_NOCOW_FL;
    if (ioctl(fd, FS_IOC_SETFLAGS, &flags) != 0) return -1;
    if (nacre_writes_in_place(fd) == 1) return 0;
    errno = EOPNOTSUPP;
    return -1;
}

uint64_t nacre_shared_bytes(int fd) {
    enum { extents = 256 };
    size_t size = sizeof(struct fiemap) + extents * sizeof(struct fiemap_extent);
    struct fiemap *map = malloc(size);
    uint64_t from = 0, shared = 0;
    int more = map != NULL;
    while (more) {
        memset(map, 0, size);
        map->fm_start = from;
        map->fm_length = FIEMAP_MAX_OFFSET - from;
        map->fm_extent_count = extents;
        if (ioctl(fd, FS_IOC_FIEMAP, map) != 0 || map->fm_mapped_extents == 0) break;
        for (uint32_t n = 0; n < map->fm_mapped_extents; n++) {
            struct fiemap_extent *extent = &map->fm_extents[n];
            if (extent->fe_flags & FIEMAP_EXTENT_SHARED) shared += extent->fe_length;
            if (extent->fe_flags & FIEMAP_EXTENT_LAST) more = 0;
            from = extent->fe_logical + extent->fe_length;
        }
    }
    free(map);
    return shared;
}
