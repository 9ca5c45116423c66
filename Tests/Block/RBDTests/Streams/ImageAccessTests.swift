import ClientTestSupport
import Synchronization
import Testing
import Wire

import RBD

/// An `ImageAccess` in memory.
private final class MemoryImage: ImageAccess {
    struct Content {
        var bytes: [UInt8]
        /// Which blocks of 4 KiB hold data.
        var held: Set<UInt64> = []
        /// The blocks that have changed since the queried snapshot.
        var changed: Set<UInt64> = []
        var reads = 0
        /// The number of a write that fails.
        var failing: Int?
        var writes = 0
    }

    let label = "rbd/x"
    let size: UInt64
    let layout = ImageLayout(order: 16)
    let content: Mutex<Content>

    init(size: UInt64) {
        self.size = size
        content = Mutex(Content(bytes: [UInt8](repeating: 0, count: Int(size))))
    }

    func begin(_ operation: ImageOperation) -> PendingOutcome {
        let pending = PendingOutcome()
        pending.finish(content.withLock { self.done(operation, &$0) })
        return pending
    }

    private func blocks(_ offset: UInt64, _ length: UInt64) -> ClosedRange<UInt64> {
        offset / 4096...(offset + length - 1) / 4096
    }

    private func done(_ operation: ImageOperation, _ content: inout Content) -> ImageOutcome {
        switch operation {
        case .read(let offset, let length):
            content.reads += 1
            var parts: [ImagePart] = []
            for block in blocks(offset, UInt64(length)) {
                let range = Int(max(offset, block * 4096))..<Int(min(offset + UInt64(length), block * 4096 + 4096))
                parts.append(
                    content.held.contains(block) ? .data(Bytes(Array(content.bytes[range]))) : .zeroes(range.count))
            }
            return parts.count == 1 && content.held.contains(offset / 4096)
                ? .data(Bytes(Array(content.bytes[Int(offset)..<Int(offset) + length]))) : .parts(parts)
        case .write(let offset, let data):
            content.writes += 1
            if content.writes == content.failing { return .failed(errno: 5) }
            content.bytes.replaceSubrange(Int(offset)..<Int(offset) + data.count, with: data.array)
            content.held.formUnion(blocks(offset, UInt64(data.count)))
            return .done
        case .discard(let offset, let length):
            for index in Int(offset)..<Int(offset + length) { content.bytes[index] = 0 }
            for block in blocks(offset, length) where block * 4096 >= offset && block * 4096 + 4096 <= offset + length {
                content.held.remove(block)
            }
            return .done
        case .ask(let query, let offset, let length):
            let yes = query == .hasData ? content.held : content.changed
            return .extents(
                blocks(offset, length).map { block in
                    let (start, end) = (max(offset, block * 4096), min(offset + length, block * 4096 + 4096))
                    return ImageExtent(length: end - start, isSo: yes.contains(block))
                })
        }
    }
}

@Suite struct ImageAccessTests {
    /// An image with random ranges of data.
    private func draw(_ seed: UInt64) async throws -> MemoryImage {
        var generator = SeededGenerator(seed: seed)
        let image = MemoryImage(size: 40 * 65_536 + generator.next() % 5000)
        let writer = ImageWriter(image)
        for _ in 0..<generator.next() % 30 {
            let length = generator.next() % 100_000 + 1
            let offset = generator.next() % (image.size - length)
            let data = (0..<length).map { UInt8(truncatingIfNeeded: $0 &* 7 + seed) | 1 }
            try await writer.write(offset: offset, Bytes(data))
        }
        try await writer.finish()
        return image
    }

    @Test func copyHasSameDataAndHoles() async throws {
        for seed in testSeeds(20) {
            let image = try await draw(seed)
            let copy = MemoryImage(size: image.size)
            let writer = ImageWriter(copy)
            let exporter = DiffExporter(of: image)
            var (position, end): (UInt64, UInt64) = (0, 0)
            while let record = try await exporter.next() {
                switch record {
                case .data(let offset, _):
                    #expect(offset >= end, "seed \(seed)")
                    position = offset
                case .bytes(let bytes):
                    try await writer.write(offset: position, bytes, withoutZerosOf: 4096, isNew: true)
                    position += UInt64(bytes.count)
                    end = position
                default: break
                }
            }
            try await writer.finish()
            let (old, new) = (image.content.withLock { $0 }, copy.content.withLock { $0 })
            #expect(old.bytes == new.bytes && old.held == new.held, "seed \(seed)")
        }
    }

    /// Nearby ranges are read together, because each request has a cost.
    @Test func shortGapsAreReadInOneRequest() async throws {
        let image = MemoryImage(size: 4 * 65_536)
        let writer = ImageWriter(image)
        for block in stride(from: UInt64(0), to: 16, by: 2) {
            try await writer.write(offset: block * 4096, Bytes(repeating: 1, count: 4096))
        }
        try await writer.finish()
        let reader = ImageReader(image, ExtentScan(of: image))
        var offsets: [UInt64] = []
        while let piece = try await reader.next() { offsets.append(piece.offset) }
        let expected: [UInt64] = (0..<8).map { (block: UInt64) -> UInt64 in block * 8192 }
        #expect(offsets == expected)
        #expect(image.content.withLock { $0.reads } == 1)
    }

    @Test func diffContainsOnlyChangesAndExportsHolesAsZeros() async throws {
        let image = MemoryImage(size: 8 * 65_536)
        let writer = ImageWriter(image)
        try await writer.write(offset: 0, Bytes(repeating: 1, count: 3 * 65_536))
        try await writer.finish()
        image.content.withLock { $0.changed = [1, 100] }
        let snapshot = ImageSnapshot(
            id: SnapID(3), name: "s", size: ByteCount(1), created: Timestamp(seconds: 0, nanoseconds: 0))
        var records: [DiffRecord] = []
        let exporter = DiffExporter(of: image, since: snapshot)
        while let record = try await exporter.next() { records.append(record) }
        let expected: [DiffRecord] = [
            .from("s"), .size(524_288), .data(offset: 4096, length: 4096), .bytes(Bytes(repeating: 1, count: 4096)),
            .zeros(offset: 409_600, length: 4096), .end,
        ]
        #expect(records == expected)
        let objects = ExtentScan(of: image, .hasChanged(since: SnapID(3)), wholeObjects: true)
        let found = try await objects.next()
        let whole: [Range<UInt64>] = [0..<65_536, 393_216..<458_752]
        #expect(found == whole)
    }

    @Test func failedWriteIsReported() async throws {
        let image = MemoryImage(size: 65_536)
        image.content.withLock { $0.failing = 1 }
        let writer = ImageWriter(image)
        try await writer.write(offset: 0, Bytes("a"))
        let failure = await #expect(throws: RBDError.self) { try await writer.finish() }
        #expect(failure?.errno == 5 && failure?.description.contains("rbd/x") == true)
    }

    @Test func zerosAreDetectedPerBlock() {
        var content = [UInt8](repeating: 0, count: 15_001)
        content[5000] = 1
        let bytes = Bytes(content)
        let runs = bytes.zeroAndDataRanges(at: 4000, of: 4096)
        let ranges: [Range<Int>] = [0..<4192, 4192..<8288, 8288..<15_001]
        #expect(runs.map(\.range) == ranges)
        #expect(runs.map(\.isZero) == [true, false, true])
    }
}
