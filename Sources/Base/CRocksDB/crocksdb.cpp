// The functions of RocksDB that are used. The library is loaded when it is first needed: linking it would add 8 ms to
// every startup, and most commands open no store.
#include "CRocksDB.h"

#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

// The libraries of Debian 12 and 13, and of Ubuntu 24.04. All have the functions below, and read each other's files.
static const char *const library_names[] = {"librocksdb.so.7.8", "librocksdb.so.9.10", "librocksdb.so.8.9"};

static void *open_library() {
    for (const char *name : library_names)
        if (void *library = dlopen(name, RTLD_NOW | RTLD_LOCAL)) return library;
    return nullptr;
}

static void *find(const char *function) {
    static void *const library = open_library();
    void *found = library ? dlsym(library, function) : nullptr;
    if (found) return found;
    fprintf(
        stderr, "nacre: RocksDB cannot be used, which keeps all stores: %s. Install the package that has %s, %s or %s\n",
        dlerror(), library_names[0], library_names[2], library_names[1]);
    exit(ELIBACC);
}

// Defines a stub with the name of a library function. The stub looks that function up on its first call.
#define CALL(result, name, parameters, arguments) \
    result name parameters { \
        static decltype(&name) const there = reinterpret_cast<decltype(&name)>(find(#name)); \
        return there arguments; \
    }

CALL(rocksdb_block_based_table_options_t *, rocksdb_block_based_options_create, (), ())
CALL(void, rocksdb_block_based_options_destroy, (rocksdb_block_based_table_options_t *a), (a))
CALL(
    void, rocksdb_block_based_options_set_block_cache,
    (rocksdb_block_based_table_options_t *a, rocksdb_cache_t *b), (a, b))
CALL(void, rocksdb_block_based_options_set_format_version, (rocksdb_block_based_table_options_t *a, int b), (a, b))
CALL(
    void, rocksdb_block_based_options_set_filter_policy,
    (rocksdb_block_based_table_options_t *a, rocksdb_filterpolicy_t *b), (a, b))
CALL(rocksdb_cache_t *, rocksdb_cache_create_lru, (size_t a), (a))
CALL(void, rocksdb_cache_destroy, (rocksdb_cache_t *a), (a))
CALL(void, rocksdb_cache_set_capacity, (rocksdb_cache_t *a, size_t b), (a, b))
CALL(void, rocksdb_close, (rocksdb_t *a), (a))
CALL(void, rocksdb_compact_range, (rocksdb_t *a, const char *b, size_t c, const char *d, size_t e), (a, b, c, d, e))
CALL(rocksdb_env_t *, rocksdb_create_default_env, (), ())
CALL(rocksdb_iterator_t *, rocksdb_create_iterator, (rocksdb_t *a, const rocksdb_readoptions_t *b), (a, b))
CALL(void, rocksdb_destroy_db, (const rocksdb_options_t *a, const char *b, char **c), (a, b, c))
CALL(void, rocksdb_disable_file_deletions, (rocksdb_t *a, char **b), (a, b))
CALL(void, rocksdb_env_destroy, (rocksdb_env_t *a), (a))
CALL(int, rocksdb_env_get_background_threads, (rocksdb_env_t *a), (a))
CALL(int, rocksdb_env_get_high_priority_background_threads, (rocksdb_env_t *a), (a))
CALL(void, rocksdb_env_set_background_threads, (rocksdb_env_t *a, int b), (a, b))
CALL(void, rocksdb_env_set_high_priority_background_threads, (rocksdb_env_t *a, int b), (a, b))
CALL(rocksdb_envoptions_t *, rocksdb_envoptions_create, (), ())
CALL(void, rocksdb_envoptions_destroy, (rocksdb_envoptions_t *a), (a))
CALL(rocksdb_filterpolicy_t *, rocksdb_filterpolicy_create_bloom, (double a), (a))
CALL(void, rocksdb_flush, (rocksdb_t *a, const rocksdb_flushoptions_t *b, char **c), (a, b, c))
CALL(rocksdb_flushoptions_t *, rocksdb_flushoptions_create, (), ())
CALL(void, rocksdb_flushoptions_destroy, (rocksdb_flushoptions_t *a), (a))
CALL(void, rocksdb_flushoptions_set_wait, (rocksdb_flushoptions_t *a, unsigned char b), (a, b))
CALL(void, rocksdb_free, (void *a), (a))
CALL(
    void, rocksdb_get_options_from_string,
    (const rocksdb_options_t *a, const char *b, rocksdb_options_t *c, char **d), (a, b, c, d))
CALL(
    rocksdb_pinnableslice_t *, rocksdb_get_pinned,
    (rocksdb_t *a, const rocksdb_readoptions_t *b, const char *c, size_t d, char **e), (a, b, c, d, e))
CALL(
    void, rocksdb_ingest_external_file,
    (rocksdb_t *a, const char *const *b, const size_t c, const rocksdb_ingestexternalfileoptions_t *d, char **e),
    (a, b, c, d, e))
CALL(rocksdb_ingestexternalfileoptions_t *, rocksdb_ingestexternalfileoptions_create, (), ())
CALL(void, rocksdb_ingestexternalfileoptions_destroy, (rocksdb_ingestexternalfileoptions_t *a), (a))
CALL(
    void, rocksdb_ingestexternalfileoptions_set_move_files,
    (rocksdb_ingestexternalfileoptions_t *a, unsigned char b), (a, b))
CALL(void, rocksdb_iter_destroy, (rocksdb_iterator_t *a), (a))
CALL(void, rocksdb_iter_get_error, (const rocksdb_iterator_t *a, char **b), (a, b))
CALL(const char *, rocksdb_iter_key, (const rocksdb_iterator_t *a, size_t *b), (a, b))
CALL(void, rocksdb_iter_next, (rocksdb_iterator_t *a), (a))
CALL(void, rocksdb_iter_seek, (rocksdb_iterator_t *a, const char *b, size_t c), (a, b, c))
CALL(unsigned char, rocksdb_iter_valid, (const rocksdb_iterator_t *a), (a))
CALL(const char *, rocksdb_iter_value, (const rocksdb_iterator_t *a, size_t *b), (a, b))
CALL(rocksdb_t *, rocksdb_open, (const rocksdb_options_t *a, const char *b, char **c), (a, b, c))
CALL(
    rocksdb_t *, rocksdb_open_for_read_only,
    (const rocksdb_options_t *a, const char *b, unsigned char c, char **d), (a, b, c, d))
CALL(rocksdb_options_t *, rocksdb_options_create, (), ())
CALL(void, rocksdb_options_destroy, (rocksdb_options_t *a), (a))
CALL(
    void, rocksdb_options_set_block_based_table_factory,
    (rocksdb_options_t *a, rocksdb_block_based_table_options_t *b), (a, b))
CALL(void, rocksdb_options_set_bytes_per_sync, (rocksdb_options_t *a, uint64_t b), (a, b))
CALL(void, rocksdb_options_set_compression, (rocksdb_options_t *a, int b), (a, b))
CALL(void, rocksdb_options_set_create_if_missing, (rocksdb_options_t *a, unsigned char b), (a, b))
CALL(void, rocksdb_options_set_disable_auto_compactions, (rocksdb_options_t *a, int b), (a, b))
CALL(void, rocksdb_options_set_error_if_exists, (rocksdb_options_t *a, unsigned char b), (a, b))
CALL(void, rocksdb_options_set_info_log_level, (rocksdb_options_t *a, int b), (a, b))
CALL(void, rocksdb_options_set_keep_log_file_num, (rocksdb_options_t *a, size_t b), (a, b))
CALL(void, rocksdb_options_set_level0_file_num_compaction_trigger, (rocksdb_options_t *a, int b), (a, b))
CALL(void, rocksdb_options_set_level_compaction_dynamic_level_bytes, (rocksdb_options_t *a, unsigned char b), (a, b))
CALL(void, rocksdb_options_set_manifest_preallocation_size, (rocksdb_options_t *a, size_t b), (a, b))
CALL(void, rocksdb_options_set_max_background_jobs, (rocksdb_options_t *a, int b), (a, b))
CALL(void, rocksdb_options_set_max_compaction_bytes, (rocksdb_options_t *a, uint64_t b), (a, b))
CALL(void, rocksdb_options_set_max_open_files, (rocksdb_options_t *a, int b), (a, b))
CALL(void, rocksdb_options_set_max_write_buffer_number, (rocksdb_options_t *a, int b), (a, b))
CALL(void, rocksdb_options_set_use_fsync, (rocksdb_options_t *a, int b), (a, b))
CALL(void, rocksdb_options_set_write_buffer_size, (rocksdb_options_t *a, size_t b), (a, b))
CALL(void, rocksdb_pinnableslice_destroy, (rocksdb_pinnableslice_t *a), (a))
CALL(const char *, rocksdb_pinnableslice_value, (const rocksdb_pinnableslice_t *a, size_t *b), (a, b))
CALL(int, rocksdb_property_int, (rocksdb_t *a, const char *b, uint64_t *c), (a, b, c))
CALL(char *, rocksdb_property_value, (rocksdb_t *a, const char *b), (a, b))
CALL(rocksdb_readoptions_t *, rocksdb_readoptions_create, (), ())
CALL(void, rocksdb_readoptions_destroy, (rocksdb_readoptions_t *a), (a))
CALL(void, rocksdb_readoptions_set_fill_cache, (rocksdb_readoptions_t *a, unsigned char b), (a, b))
CALL(void, rocksdb_readoptions_set_read_tier, (rocksdb_readoptions_t *a, int b), (a, b))
CALL(void, rocksdb_readoptions_set_ignore_range_deletions, (rocksdb_readoptions_t *a, unsigned char b), (a, b))
CALL(void, rocksdb_readoptions_set_iterate_upper_bound, (rocksdb_readoptions_t *a, const char *b, size_t c), (a, b, c))
CALL(
    void, rocksdb_set_options,
    (rocksdb_t *a, int b, const char *const *c, const char *const *d, char **e), (a, b, c, d, e))
CALL(
    rocksdb_sstfilewriter_t *, rocksdb_sstfilewriter_create,
    (const rocksdb_envoptions_t *a, const rocksdb_options_t *b), (a, b))
CALL(void, rocksdb_sstfilewriter_delete, (rocksdb_sstfilewriter_t *a, const char *b, size_t c, char **d), (a, b, c, d))
CALL(
    void, rocksdb_sstfilewriter_delete_range,
    (rocksdb_sstfilewriter_t *a, const char *b, size_t c, const char *d, size_t e, char **f), (a, b, c, d, e, f))
CALL(void, rocksdb_sstfilewriter_destroy, (rocksdb_sstfilewriter_t *a), (a))
CALL(void, rocksdb_sstfilewriter_finish, (rocksdb_sstfilewriter_t *a, char **b), (a, b))
CALL(void, rocksdb_sstfilewriter_open, (rocksdb_sstfilewriter_t *a, const char *b, char **c), (a, b, c))
CALL(
    void, rocksdb_sstfilewriter_put,
    (rocksdb_sstfilewriter_t *a, const char *b, size_t c, const char *d, size_t e, char **f), (a, b, c, d, e, f))
CALL(
    void, rocksdb_write,
    (rocksdb_t *a, const rocksdb_writeoptions_t *b, rocksdb_writebatch_t *c, char **d), (a, b, c, d))
CALL(void, rocksdb_writebatch_clear, (rocksdb_writebatch_t *a), (a))
CALL(rocksdb_writebatch_t *, rocksdb_writebatch_create, (), ())
CALL(void, rocksdb_writebatch_delete, (rocksdb_writebatch_t *a, const char *b, size_t c), (a, b, c))
CALL(
    void, rocksdb_writebatch_delete_range,
    (rocksdb_writebatch_t *a, const char *b, size_t c, const char *d, size_t e), (a, b, c, d, e))
CALL(void, rocksdb_writebatch_destroy, (rocksdb_writebatch_t *a), (a))
CALL(
    void, rocksdb_writebatch_put,
    (rocksdb_writebatch_t *a, const char *b, size_t c, const char *d, size_t e), (a, b, c, d, e))
CALL(rocksdb_writeoptions_t *, rocksdb_writeoptions_create, (), ())
CALL(void, rocksdb_writeoptions_destroy, (rocksdb_writeoptions_t *a), (a))
CALL(void, rocksdb_writeoptions_disable_WAL, (rocksdb_writeoptions_t *a, int b), (a, b))
CALL(void, rocksdb_writeoptions_set_sync, (rocksdb_writeoptions_t *a, unsigned char b), (a, b))
