// The program of a guest. It appends records to a disk or a file, and keeps verifying all that it has written.
//
// usage: verifier [PATH NAME]    Without arguments, it is the first process of a container, and prints to /dev/ttyS0.
//
// Block N has record N, and block 0 the number of records. The last block of a disk has a mark, which moves when the disk
// grows. After SIGTERM or SIGPWR, it writes some more records, as a system does that shuts down.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

enum { BLOCK = 4096, WORDS = BLOCK / 8, BATCH = 16, LAST_RECORDS = 30, PAUSE_MICROSECONDS = 200000 };

struct head {
    uint64_t records, mark;
};

static int disk;
static uint64_t salt;
static atomic_long steps;
static volatile sig_atomic_t is_ending;
static _Alignas(BLOCK) uint64_t buffer[BATCH][WORDS];

static void fail(const char *what, uint64_t block) {
    printf("verifier: failed at block %lu: %s\n", block, what);
    exit(1);
}

static uint64_t word(uint64_t block, int index) { return (salt + block * WORDS + index) * 0x9e3779b97f4a7c15; }

static void load(uint64_t block, uint64_t count) {
    errno = 0;
    if (pread(disk, buffer, count * BLOCK, block * BLOCK) != (ssize_t)(count * BLOCK)) fail(strerror(errno), block);
}

static void store(uint64_t block) {
    errno = 0;
    if (pwrite(disk, buffer, BLOCK, block * BLOCK) != BLOCK) fail(strerror(errno), block);
}

static void write_record(uint64_t block) {
    for (int index = 0; index < WORDS; index++) buffer[0][index] = word(block, index);
    store(block);
}

// Verifies one batch, and returns the block after it.
static uint64_t verify(uint64_t first, uint64_t last) {
    uint64_t count = last - first < BATCH ? last - first + 1 : BATCH;
    load(first, count);
    for (uint64_t each = 0; each < count; each++)
        for (int index = 0; index < WORDS; index++)
            if (buffer[each][index] != word(first + each, index)) fail("wrong data", first + each);
    return first + count;
}

static void *report_waits(void *unused) {
    for (long seen = 0, seconds = 0;; sleep(1)) {
        seconds = seen == steps ? seconds + 1 : 0;
        seen = steps;
        if (seconds > 1) printf("verifier: waits for %ld s\n", seconds);
    }
    return unused;
}

static void end(int number) { is_ending = number; }

int main(int count, char **arguments) {
    if (count < 3) dup2(open("/dev/ttyS0", O_WRONLY | O_NOCTTY), STDOUT_FILENO);
    setvbuf(stdout, NULL, _IOLBF, 0);
    signal(SIGTERM, end);
    signal(SIGPWR, end);
    for (const char *name = count > 2 ? arguments[2] : ""; *name; name++) salt = (salt + *name) * 1000003;
    disk = open(count > 2 ? arguments[1] : "/records", O_RDWR | O_DIRECT | O_DSYNC | (count > 2 ? 0 : O_CREAT), 0600);
    struct stat status;
    if (disk < 0 || fstat(disk, &status)) fail(strerror(errno), 0);
    int is_file = S_ISREG(status.st_mode);

    struct head head = {0};
    if (!is_file || status.st_size) load(0, 1);
    memcpy(&head, buffer, sizeof head);
    for (uint64_t next = 1; next <= head.records;) next = verify(next, head.records);
    printf("verifier: found %lu records\n", head.records);
    pthread_t reporter;
    pthread_create(&reporter, NULL, report_waits, NULL);

    for (uint64_t next = 1, left = LAST_RECORDS; left; left -= is_ending != 0, steps++) {
        struct statvfs space;
        uint64_t size = is_file && !fstatvfs(disk, &space) ? space.f_blocks * space.f_frsize : (uint64_t)lseek(disk, 0, SEEK_END);
        if (head.mark) verify(head.mark, head.mark);
        if (!is_file && head.mark != size / BLOCK - 1) write_record(head.mark = size / BLOCK - 1);
        write_record(++head.records);
        memset(buffer, 0, BLOCK);
        memcpy(buffer, &head, sizeof head);
        store(0);
        printf("verifier: wrote %lu of %lu bytes\n", head.records, size);

        next = verify(next > head.records ? 1 : next, head.records);
        load(0, 1);
        if (memcmp(&head, buffer, sizeof head)) fail("wrong data", 0);
        usleep(PAUSE_MICROSECONDS);
    }
    printf("verifier: ended with %lu records\n", head.records);
}
