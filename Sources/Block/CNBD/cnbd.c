#include "cnbd.h"

#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdbool.h>

// The part of libnbd's interface that is used. It is stable as long as the library is called libnbd.so.0.
typedef struct {
    int (*callback)(void *user_data, int *error);
    void *user_data;
    void (*free)(void *user_data);
} completion_callback;

typedef struct {
    int (*callback)(
        void *user_data, const char *metacontext, uint64_t offset, uint32_t *entries, size_t nr_entries, int *error);
    void *user_data;
    void (*free)(void *user_data);
} extent_callback;

static struct {
    nacre_nbd *(*create)(void);
    void (*close)(nacre_nbd *);
    const char *(*get_error)(void);
    int (*get_errno)(void);
    int (*add_meta_context)(nacre_nbd *, const char *);
    int (*can_meta_context)(nacre_nbd *, const char *);
    int (*set_uri_allow_local_file)(nacre_nbd *, bool);
    int (*connect_uri)(nacre_nbd *, const char *);
    int64_t (*get_size)(nacre_nbd *);
    int (*block_status)(nacre_nbd *, uint64_t, uint64_t, extent_callback, uint32_t);
    int64_t (*aio_pread)(nacre_nbd *, void *, size_t, uint64_t, completion_callback, uint32_t);
    int (*aio_command_completed)(nacre_nbd *, uint64_t);
    int (*poll)(nacre_nbd *, int);
} lib;

static pthread_once_t once = PTHREAD_ONCE_INIT;
static bool is_loaded;

static void load(void) {
    void *library = dlopen("libnbd.so.0", RTLD_NOW | RTLD_LOCAL);
    if (!library) return;
    is_loaded = true;
#define FIND(name) is_loaded = (*(void **)&lib.name = dlsym(library, "nbd_" #name)) && is_loaded
    FIND(create);
    FIND(close);
    FIND(get_error);
    FIND(get_errno);
    FIND(add_meta_context);
    FIND(can_meta_context);
    FIND(set_uri_allow_local_file);
    FIND(connect_uri);
    FIND(get_size);
    FIND(block_status);
    FIND(aio_pread);
    FIND(aio_command_completed);
    FIND(poll);
#undef FIND
}

static const char allocation[] = "base:allocation";

const char *nacre_nbd_error(void) {
    if (!is_loaded) return "libnbd is not installed: install the package libnbd0";
    const char *error = lib.get_error();
    return error ? error : "the server has ended the connection";
}

int nacre_nbd_errno(void) {
    int number = is_loaded ? lib.get_errno() : ELIBACC;
    return number ? number : EIO;
}

nacre_nbd *nacre_nbd_connect(const char *uri) {
    pthread_once(&once, load);
    if (!is_loaded) return NULL;
    nacre_nbd *nbd = lib.create();
    if (!nbd) return NULL;
    // URIs come from the user who runs the command, and may name certificate and key files.
    if (lib.add_meta_context(nbd, allocation) == 0 && lib.set_uri_allow_local_file(nbd, true) == 0
        && lib.connect_uri(nbd, uri) == 0)
        return nbd;
    // The error is thread-local, and survives the close.
    lib.close(nbd);
    return NULL;
}

void nacre_nbd_close(nacre_nbd *nbd) { lib.close(nbd); }

int64_t nacre_nbd_size(nacre_nbd *nbd) { return lib.get_size(nbd); }

struct extents {
    void *context;
    void (*extent)(void *, uint64_t, int);
};

static int forward(
    void *user_data, const char *metacontext, uint64_t offset, uint32_t *entries, size_t count, int *error) {
    (void)metacontext;
    (void)offset;
    (void)error;
    const struct extents *extents = user_data;
    // Pairs of length and flags. The second flag bit means that the extent reads as zeros.
    for (size_t i = 0; i + 1 < count; i += 2) extents->extent(extents->context, entries[i], (entries[i + 1] & 2) != 0);
    return 0;
}

int nacre_nbd_extents(
    nacre_nbd *nbd, uint64_t offset, uint64_t length, void *context, void (*extent)(void *, uint64_t, int)) {
    if (lib.can_meta_context(nbd, allocation) != 1) {
        extent(context, length, 0);
        return 0;
    }
    struct extents extents = {context, extent};
    extent_callback callback = {forward, &extents, NULL};
    return lib.block_status(nbd, length, offset, callback, 0);
}

int64_t nacre_nbd_read(nacre_nbd *nbd, void *buffer, size_t length, uint64_t offset) {
    completion_callback none = {NULL, NULL, NULL};
    return lib.aio_pread(nbd, buffer, length, offset, none, 0);
}

int nacre_nbd_wait(nacre_nbd *nbd, int64_t read, int milliseconds) {
    int done = lib.aio_command_completed(nbd, (uint64_t)read);
    if (done != 0) return done;
    if (lib.poll(nbd, milliseconds) < 0) return -1;
    return lib.aio_command_completed(nbd, (uint64_t)read);
}
