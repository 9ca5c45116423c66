// Memory that programs share through files, of which none can take a part away while another uses it.
#pragma once

#include <stddef.h>

/// A new file in memory: `size` zeros, whose number stays. Closed on exec; -1 with errno.
int nacre_sealed_memory(size_t size);
/// Whether a file stays as long as it is: touching mapped memory behind the end of its file would end the program.
int nacre_cannot_shrink(int file);
