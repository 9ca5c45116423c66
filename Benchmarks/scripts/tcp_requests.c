// usage: tcp_requests nbd|nvme read|write BYTES DEPTH COUNT MIB
//
// Sends COUNT requests at random offsets in a disk's first MIB. Standard input is a socket after its handshake: an NBD
// connection with simple replies, or an NVMe I/O queue without digests. Both protocols use the same loop and system calls.
#include <endian.h>
#include <err.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>

enum { SECTOR = 512, IN_CAPSULE = 16384, MIB = 1 << 20 };
enum { CAPSULE = 4, RESPONSE = 5, HOST_DATA = 6, CONTROLLER_DATA = 7, R2T = 9, LAST_PDU = 4 };

// NVMe's numbers are little-endian, like those of the processors that Nacre supports.
struct common {
    uint8_t type, flags, header_length, data_offset;
    uint32_t length;
};

struct capsule {
    struct common common;
    uint8_t opcode, flags;
    uint16_t id;
    uint32_t namespace, unused[6], length;
    uint8_t reserved[3], descriptor;
    uint64_t sector;
    uint32_t last_sector, rest[3];
};

struct transfer {
    struct common common;
    uint16_t id, tag;
    uint32_t offset, length;
    uint16_t answered_id, status;  // only in a response
};

static char data[MIB];
static uint32_t size;
static bool writes;

static void send_parts(void *header, size_t header_length, size_t data_length) {
    struct iovec parts[] = {{header, header_length}, {data, data_length}};
    if (writev(0, parts, 2) != (ssize_t)(header_length + data_length)) err(1, "writev");
}

static void receive(void *buffer, size_t length) {
    if (length > MIB || fread(buffer, length, 1, stdin) != 1) errx(1, "cannot receive %zu bytes", length);
}

static void start_nbd(uint16_t id, uint64_t offset) {
    uint32_t words[] = {htobe32(0x25609513), htobe32(writes), id, 0, htobe32(offset >> 32), htobe32(offset), htobe32(size)};
    send_parts(words, sizeof words, writes ? size : 0);
}

static uint16_t finish_nbd(void) {
    uint32_t words[4];
    receive(words, sizeof words);
    if (be32toh(words[0]) != 0x67446698 || words[1]) errx(1, "NBD error %u", be32toh(words[1]));
    if (!writes) receive(data, size);
    return words[2];
}

static void start_nvme(uint16_t id, uint64_t offset) {
    uint32_t carried = writes && size <= IN_CAPSULE ? size : 0;
    struct capsule capsule = {
        .common = {CAPSULE, 0, sizeof capsule, carried ? sizeof capsule : 0, sizeof capsule + carried},
        .opcode = writes ? 1 : 2,
        .flags = 0x40,
        .id = id,
        .namespace = 1,
        .length = size,
        .descriptor = carried ? 0x01 : 0x5a,
        .sector = offset / SECTOR,
        .last_sector = size / SECTOR - 1,
    };
    send_parts(&capsule, sizeof capsule, carried);
}

static uint16_t finish_nvme(void) {
    for (;;) {
        struct transfer pdu;
        receive(&pdu, sizeof pdu);
        if (pdu.common.type == RESPONSE && pdu.status >> 1 == 0) return pdu.answered_id;
        if (pdu.common.type == CONTROLLER_DATA) {
            receive(data, pdu.length);
        } else if (pdu.common.type == R2T && pdu.length <= size) {
            pdu.common = (struct common){HOST_DATA, LAST_PDU, sizeof pdu, sizeof pdu, sizeof pdu + pdu.length};
            send_parts(&pdu, sizeof pdu, pdu.length);
        } else {
            errx(1, "PDU %u with the status %#x", pdu.common.type, pdu.status >> 1);
        }
    }
}

int main(int argc, char **argv) {
    if (argc != 7) errx(2, "usage: tcp_requests nbd|nvme read|write BYTES DEPTH COUNT MIB");
    bool is_nvme = !strcmp(argv[1], "nvme");
    writes = !strcmp(argv[2], "write");
    size = atol(argv[3]);
    long depth = atol(argv[4]), count = atol(argv[5]), area = atol(argv[6]) * MIB;
    if (size < SECTOR || size > MIB || depth < 1 || count < depth || area < size) errx(2, "a number is out of range");
    static char input[1 << 16];
    setvbuf(stdin, input, _IOFBF, sizeof input);
    for (size_t at = 0; at < sizeof data; at++) data[at] = random();
    for (long step = 0; step < count + depth; step++) {
        uint16_t id = step < depth ? step : is_nvme ? finish_nvme() : finish_nbd();
        if (step < count) (is_nvme ? start_nvme : start_nbd)(id, random() % (area / size) * size);
    }
}
