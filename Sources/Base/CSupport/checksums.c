#include "checksums.h"

#include <pthread.h>
#include <string.h>

// Processes eight bytes at a time, with one table for each byte position. Both checksums use a 64-bit state; the
// shorter one leaves the upper half empty.
typedef uint64_t tables[8][256];
static tables short_tables, long_tables;
static pthread_once_t once = PTHREAD_ONCE_INIT;

static void fill(tables into, uint64_t polynomial) {
    for (uint64_t n = 0; n < 256; n++) {
        uint64_t c = n;
        for (int k = 0; k < 8; k++) c = (c & 1) ? (c >> 1) ^ polynomial : c >> 1;
        into[0][n] = c;
    }
    for (int place = 1; place < 8; place++) {
        for (int n = 0; n < 256; n++) {
            uint64_t before = into[place - 1][n];
            into[place][n] = into[0][before & 0xff] ^ (before >> 8);
        }
    }
}

static void fill_both(void) {
    fill(short_tables, 0xEDB88320u);
    fill(long_tables, 0x9A6C9329AC4BC9B5u);
}

static uint64_t go_on(uint64_t state, const uint8_t *p, size_t n, tables by) {
    while (n >= 8) {
        uint64_t word;
        memcpy(&word, p, sizeof word);
        word ^= state;
        state = by[7][word & 0xff] ^ by[6][word >> 8 & 0xff] ^ by[5][word >> 16 & 0xff] ^ by[4][word >> 24 & 0xff] ^
                by[3][word >> 32 & 0xff] ^ by[2][word >> 40 & 0xff] ^ by[1][word >> 48 & 0xff] ^ by[0][word >> 56];
        p += 8;
        n -= 8;
    }
    while (n--) state = (state >> 8) ^ by[0][(state ^ *p++) & 0xff];
    return state;
}

uint32_t nacre_crc32(uint32_t crc, const void *data, size_t length) {
    pthread_once(&once, fill_both);
    return ~(uint32_t)go_on((uint32_t)~crc, data, length, short_tables);
}

uint64_t nacre_crc64_nvme(uint64_t crc, const void *data, size_t length) {
    pthread_once(&once, fill_both);
    return ~go_on(~crc, data, length, long_tables);
}
