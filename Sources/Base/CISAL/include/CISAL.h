// ISA-L's own interface for erasure codes.
#pragma once

#if !__has_include(<isa-l/erasure_code.h>)
#error "ISA-L is missing: apt-get install libisal-dev"
#endif
#include <isa-l/erasure_code.h>
