#include "czstd.h"

#include <dlfcn.h>
#include <limits.h>
#include <pthread.h>
#include <stdbool.h>

// The part of libzstd's interface that is used. It is stable as long as the library is called libzstd.so.1.
static struct {
    size_t (*compressBound)(size_t);
    size_t (*compress)(void *, size_t, const void *, size_t, int);
    unsigned long long (*getFrameContentSize)(const void *, size_t);
    size_t (*decompress)(void *, size_t, const void *, size_t);
    unsigned (*isError)(size_t);
} lib;

static pthread_once_t once = PTHREAD_ONCE_INIT;
static bool is_loaded;

static void load(void) {
    void *library = dlopen("libzstd.so.1", RTLD_NOW | RTLD_LOCAL);
    if (!library) return;
    is_loaded = true;
#define FIND(name) is_loaded = (*(void **)&lib.name = dlsym(library, "ZSTD_" #name)) && is_loaded
    FIND(compressBound);
    FIND(compress);
    FIND(getFrameContentSize);
    FIND(decompress);
    FIND(isError);
#undef FIND
}

int nacre_zstd_load(void) {
    pthread_once(&once, load);
    return is_loaded;
}

size_t nacre_zstd_bound(size_t count) { return lib.compressBound(count); }

static long length(size_t result) { return lib.isError(result) ? -1 : (long)result; }

long nacre_zstd_compress(void *output, size_t room, const void *input, size_t count, int level) {
    return length(lib.compress(output, room, input, count, level));
}

long nacre_zstd_content_size(const void *input, size_t count) {
    // The library's two errors are the largest numbers.
    unsigned long long size = lib.getFrameContentSize(input, count);
    return size > LONG_MAX ? -1 : (long)size;
}

long nacre_zstd_decompress(void *output, size_t room, const void *input, size_t count) {
    return length(lib.decompress(output, room, input, count));
}
