#include "ccompression.h"

#if !__has_include(<zstd.h>)
#error "libzstd is missing: apt-get install libzstd-dev"
#endif
#include <dlfcn.h>
#include <limits.h>
#include <zstd.h>
#include <pthread.h>
#include <stdlib.h>

#define FUNCTIONS(EACH) \
    EACH(compressBound) EACH(createCCtx) EACH(freeCCtx) EACH(compressCCtx) EACH(createDCtx) EACH(freeDCtx) \
    EACH(decompressDCtx) EACH(getFrameContentSize) EACH(isError)
#define DECLARE(name) __typeof__(ZSTD_##name) *name;
#define FIND(name) if (!(*(void **)&lib.name = dlsym(library, "ZSTD_" #name))) return;

static struct { FUNCTIONS(DECLARE) } lib;
static pthread_once_t once = PTHREAD_ONCE_INIT;
static bool is_loaded;
// Each thread keeps its contexts. Without memory for one, the process ends: a failure would look like damaged data.
static pthread_key_t compressor, decompressor;

static void free_compressor(void *context) { lib.freeCCtx(context); }
static void free_decompressor(void *context) { lib.freeDCtx(context); }

static void load(void) {
    void *library = dlopen("libzstd.so.1", RTLD_NOW | RTLD_LOCAL);
    if (!library) return;
    FUNCTIONS(FIND)
    is_loaded = !pthread_key_create(&compressor, free_compressor)
        && !pthread_key_create(&decompressor, free_decompressor);
}

bool nacre_zstd_load(void) {
    pthread_once(&once, load);
    return is_loaded;
}

size_t nacre_zstd_bound(size_t count) { return lib.compressBound(count); }

static long length(size_t result) { return lib.isError(result) ? -1 : (long)result; }

long nacre_zstd_compress(void *output, size_t room, const void *input, size_t count, int level) {
    ZSTD_CCtx *context = pthread_getspecific(compressor);
    if (!context && (!(context = lib.createCCtx()) || pthread_setspecific(compressor, context))) abort();
    return length(lib.compressCCtx(context, output, room, input, count, level));
}

long nacre_zstd_content_size(const void *input, size_t count) {
    // The library's two errors are the largest numbers.
    unsigned long long size = lib.getFrameContentSize(input, count);
    return size > LONG_MAX ? -1 : (long)size;
}

long nacre_zstd_decompress(void *output, size_t room, const void *input, size_t count) {
    ZSTD_DCtx *context = pthread_getspecific(decompressor);
    if (!context && (!(context = lib.createDCtx()) || pthread_setspecific(decompressor, context))) abort();
    return length(lib.decompressDCtx(context, output, room, input, count));
}
