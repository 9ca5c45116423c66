// Names the package to install, before the compiler misses one of its headers.
#pragma once

#if !__has_include(<openssl/ssl.h>)
#error "OpenSSL is missing: apt-get install libssl-dev"
#endif
