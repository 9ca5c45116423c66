// The linker would only name the library, not its package.
#if !__has_include(<gperftools/tcmalloc.h>)
#error "tcmalloc is missing: apt-get install libgoogle-perftools-dev"
#endif
