// The linker's error would name only the library, not its package.
#if !__has_include(<gperftools/tcmalloc.h>)
#error "tcmalloc is missing: apt-get install libgoogle-perftools-dev"
#endif
