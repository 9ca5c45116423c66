// RocksDB's own interface, of which `crocksdb.cpp` has what is used.
#pragma once

#if !__has_include(<rocksdb/c.h>)
#error "RocksDB is missing: apt-get install librocksdb-dev"
#endif
#include <rocksdb/c.h>
