#include "ccompression.h"

#if !__has_include(<lz4hc.h>)
#error "liblz4 is missing: apt-get install liblz4-dev"
#endif
#include <dlfcn.h>
#include <limits.h>
#include <lz4hc.h>
#include <pthread.h>
#include <stdlib.h>

#define FUNCTIONS(EACH) \
    EACH(compress_default) EACH(sizeofStateHC) EACH(compress_HC_extStateHC) EACH(decompress_safe) \
    EACH(decompress_safe_partial)
#define DECLARE(name) __typeof__(LZ4_##name) *name;
#define FIND(name) if (!(*(void **)&lib.name = dlsym(library, "LZ4_" #name))) return;

static struct { FUNCTIONS(DECLARE) } lib;
static pthread_once_t once = PTHREAD_ONCE_INIT;
static bool is_loaded;
// Each thread keeps the tables of its compressor.
static pthread_key_t tables;

static void load(void) {
    void *library = dlopen("liblz4.so.1", RTLD_NOW | RTLD_LOCAL);
    if (!library) return;
    FUNCTIONS(FIND)
    is_loaded = !pthread_key_create(&tables, free);
}

bool nacre_lz4_load(void) {
    pthread_once(&once, load);
    return is_loaded;
}

size_t nacre_lz4_bound(size_t count) { return LZ4_COMPRESSBOUND(count); }

static void *own_tables(void) {
    void *state = pthread_getspecific(tables);
    if (!state && (!(state = malloc((size_t)lib.sizeofStateHC())) || pthread_setspecific(tables, state))) abort();
    return state;
}

long nacre_lz4_compress(void *output, size_t room, const void *input, size_t count, int level) {
    if (!input || !room || room > INT_MAX || count > INT_MAX) return -1;
    int length = level > 1 ? lib.compress_HC_extStateHC(own_tables(), input, output, (int)count, (int)room, level)
                           : lib.compress_default(input, output, (int)count, (int)room);
    return length > 0 ? length : -1;
}

long nacre_lz4_decompress(void *output, size_t room, const void *input, size_t count, size_t needed) {
    if (room > INT_MAX || count > INT_MAX) return -1;
    return needed < room ? lib.decompress_safe_partial(input, output, (int)count, (int)needed, (int)room)
                         : lib.decompress_safe(input, output, (int)count, (int)room);
}
