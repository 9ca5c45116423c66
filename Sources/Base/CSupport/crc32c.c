#include "csupport.h"

#include <string.h>

#if defined(__x86_64__)
#include <immintrin.h>
#endif

// The reference implementation: one table, one byte at a time. Machines without a CRC instruction use it, and the tests
// compare the fast ones with it.
static uint32_t table[256];

__attribute__((constructor)) static void fill_table(void) {
    for (uint32_t n = 0; n < 256; n++) {
        uint32_t c = n;
        for (int k = 0; k < 8; k++) c = (c & 1) ? (c >> 1) ^ 0x82F63B78u : c >> 1;
        table[n] = c;
    }
}

static uint32_t crc_by_table(uint32_t state, const uint8_t *p, size_t n) {
    while (n--) state = (state >> 8) ^ table[(state ^ *p++) & 0xff];
    return state;
}

#if defined(__x86_64__)
__attribute__((target("sse4.2"))) static uint32_t crc_by_instruction(uint32_t state, const uint8_t *p, size_t n) {
    uint64_t wide = state;
    while (n >= 32) {
        uint64_t words[4];
        memcpy(words, p, sizeof words);
        wide = _mm_crc32_u64(wide, words[0]);
        wide = _mm_crc32_u64(wide, words[1]);
        wide = _mm_crc32_u64(wide, words[2]);
        wide = _mm_crc32_u64(wide, words[3]);
        p += 32;
        n -= 32;
    }
    while (n >= 8) {
        uint64_t word;
        memcpy(&word, p, sizeof word);
        wide = _mm_crc32_u64(wide, word);
        p += 8;
        n -= 8;
    }
    uint32_t narrow = (uint32_t)wide;
    while (n--) narrow = _mm_crc32_u8(narrow, *p++);
    return narrow;
}

// The instruction takes three cycles, but one can begin in every cycle, so three parallel lanes take a third of the
// time. To join them, a state must be advanced by LANE bytes of zeros. This is linear, so it needs one table for each
// byte of the state. A block of 4096 bytes is three lanes and 16 bytes.
enum { LANE = 1360 };
static uint32_t past_lane[4][256];

static uint32_t skip_lane(uint32_t state) {
    return past_lane[0][state & 0xff] ^ past_lane[1][state >> 8 & 0xff] ^ past_lane[2][state >> 16 & 0xff] ^
           past_lane[3][state >> 24];
}

__attribute__((target("sse4.2"))) static uint32_t crc_by_lanes(uint32_t state, const uint8_t *p, size_t n) {
    while (n >= 3 * LANE) {
        uint64_t first = state, second = 0, third = 0;
        for (size_t at = 0; at < LANE; at += 8) {
            uint64_t words[3];
            memcpy(&words[0], p + at, 8);
            memcpy(&words[1], p + LANE + at, 8);
            memcpy(&words[2], p + 2 * LANE + at, 8);
            first = _mm_crc32_u64(first, words[0]);
            second = _mm_crc32_u64(second, words[1]);
            third = _mm_crc32_u64(third, words[2]);
        }
        state = skip_lane(skip_lane((uint32_t)first) ^ (uint32_t)second) ^ (uint32_t)third;
        p += 3 * LANE;
        n -= 3 * LANE;
    }
    return crc_by_instruction(state, p, n);
}

// With carry-less multiplication of wide registers, the checksum costs little more than reading the bytes. 256 bytes at
// a time are multiplied by a factor for their distance from later ones, and added to those. In the end, 16 bytes are
// left that have the same checksum as all (Gopal et al., "Fast CRC Computation for Generic Polynomials Using PCLMULQDQ
// Instruction", Intel 2009). The factors are x^(D + 32) and x^(D - 32) modulo the polynomial, with their bits reversed,
// for a distance of D bits.
struct factors {
    uint64_t low, high;
};
static const struct factors over_2048 = {0xdcb17aa4, 0xb9e02b86};
static const struct factors over_512 = {0x740eef02, 0x9e4addf8};
static const struct factors over_128 = {0xf20c0dfe, 0x14cd00bd6};

// Processors also have 512-bit registers, but these already keep up with memory.
#define WIDE __attribute__((target("sse4.2,pclmul,avx2,vpclmulqdq")))

WIDE static inline __m256i fold_wide(__m256i value, __m256i factors, __m256i next) {
    __m256i low = _mm256_clmulepi64_epi128(value, factors, 0x00), high = _mm256_clmulepi64_epi128(value, factors, 0x11);
    return _mm256_xor_si256(_mm256_xor_si256(low, high), next);
}

WIDE static inline __m128i fold(__m128i value, __m128i next) {
    __m128i factors = _mm_set_epi64x((long long)over_128.high, (long long)over_128.low);
    __m128i low = _mm_clmulepi64_si128(value, factors, 0x00), high = _mm_clmulepi64_si128(value, factors, 0x11);
    return _mm_xor_si128(_mm_xor_si128(low, high), next);
}

WIDE static inline __m256i twice(struct factors factors) {
    return _mm256_broadcastsi128_si256(_mm_set_epi64x((long long)factors.high, (long long)factors.low));
}

WIDE static uint32_t crc_by_folding(uint32_t state, const uint8_t *p, size_t n) {
    if (n < 512) return crc_by_instruction(state, p, n);
    __m256i parts[8];
    for (int k = 0; k < 8; k++) parts[k] = _mm256_loadu_si256((const __m256i *)(p + 32 * k));
    parts[0] = _mm256_xor_si256(parts[0], _mm256_zextsi128_si256(_mm_cvtsi32_si128((int)state)));
    __m256i factors = twice(over_2048);
    for (p += 256, n -= 256; n >= 256; p += 256, n -= 256) {
        // The hardware prefetcher does not cross pages.
        for (int k = 0; k < 4; k++) _mm_prefetch((const char *)p + 2048 + 64 * k, _MM_HINT_T0);
        for (int k = 0; k < 8; k++) {
            parts[k] = fold_wide(parts[k], factors, _mm256_loadu_si256((const __m256i *)(p + 32 * k)));
        }
    }
    factors = twice(over_512);
    for (int k = 2; k < 8; k++) parts[k] = fold_wide(parts[k - 2], factors, parts[k]);
    __m128i last = _mm256_castsi256_si128(parts[6]);
    last = fold(last, _mm256_extracti128_si256(parts[6], 1));
    last = fold(last, _mm256_castsi256_si128(parts[7]));
    last = fold(last, _mm256_extracti128_si256(parts[7], 1));
    uint64_t wide = _mm_crc32_u64(0, (uint64_t)_mm_extract_epi64(last, 0));
    return crc_by_instruction((uint32_t)_mm_crc32_u64(wide, (uint64_t)_mm_extract_epi64(last, 1)), p, n);
}

static int has_instruction, has_wide_multiplication;
__attribute__((constructor)) static void look_for_instructions(void) {
    has_instruction = __builtin_cpu_supports("sse4.2");
    if (!has_instruction) return;
    has_wide_multiplication = __builtin_cpu_supports("pclmul") && __builtin_cpu_supports("avx2") &&
                              __builtin_cpu_supports("vpclmulqdq");
    static const uint8_t zeros[LANE];
    for (int byte = 0; byte < 4; byte++) {
        for (uint32_t value = 0; value < 256; value++) {
            past_lane[byte][value] = crc_by_instruction(value << 8 * byte, zeros, LANE);
        }
    }
}
#endif

uint32_t nacre_crc32c(uint32_t crc, const void *data, size_t length) {
#if defined(__x86_64__)
    if (has_wide_multiplication) return ~crc_by_folding(~crc, data, length);
    if (has_instruction) return ~crc_by_lanes(~crc, data, length);
#endif
    return ~crc_by_table(~crc, data, length);
}
