// RocksDB's own interface. `crocksdb.cpp` defines the functions that are used.
#pragma once

#if !__has_include(<rocksdb/c.h>)
#error "RocksDB is missing: apt-get install librocksdb-dev"
#endif
#include <rocksdb/c.h>
