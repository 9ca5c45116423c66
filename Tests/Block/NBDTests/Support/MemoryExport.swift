import NBD
import NIOCore
import Wire

/// A memory disk that checks the server's guarantees to exports.
final class MemoryExport: Export, @unchecked Sendable {
    private let fixed: ExportDescription
    var description: ExportDescription {
        var description = fixed
        description.size = size
        return description
    }
    private(set) var contents: [UInt8]
    /// Which blocks are allocated: written, and not trimmed or zeroed since.
    private var blocks: [Bool]
    static let block = 4096
    var size: UInt64 { UInt64(contents.count) }
    /// Called at the start of each read, for tests that inspect the call stack.
    var onRead: (() -> Void)?
    private(set) var lost: [ConnectionID] = []
    /// While set, reads are not answered.
    private var holdsReads = false
    private var heldReads: [() -> Void] = []
    var heldReadCount: Int { heldReads.count }
    /// The loop on which answers are deferred to the next turn, like a cluster's; nil answers at once.
    private let later: (any EventLoop)?
    var loop: (any EventLoop)? { later }
    private var waiting: [() -> Void] = []

    init(
        name: String = "memory", size: Int, isReadOnly: Bool = false, blockSizes: BlockSizes = BlockSizes(),
        features: ExportFeatures = [.trim, .writeZeroes, .fastZero, .multipleConnections], later: (any EventLoop)? = nil
    ) {
        fixed = ExportDescription(
            name: name, summary: "memory for tests", size: UInt64(size), isReadOnly: isReadOnly, blockSizes: blockSizes,
            features: features, contexts: [ExportContext(name: ExportContext.allocationName, id: 0), Self.written])
        contents = [UInt8](repeating: 0, count: size)
        blocks = [Bool](repeating: false, count: (size + Self.block - 1) / Self.block)
        self.later = later
    }

    /// A custom context that reports 1 for allocated blocks.
    static let written = ExportContext(name: "x-test:written", id: 1)

    /// The allocated and unallocated extents of a range.
    private func runs(_ offset: Int, _ length: Int) -> [(length: Int, isAllocated: Bool)] {
        var result: [(length: Int, isAllocated: Bool)] = []
        var position = offset
        while position < offset + length {
            let end = min((position / Self.block + 1) * Self.block, offset + length)
            let isAllocated = blocks[position / Self.block]
            if result.last?.isAllocated == isAllocated {
                result[result.count - 1].length += end - position
            } else {
                result.append((end - position, isAllocated))
            }
            position = end
        }
        return result
    }

    private func mark(_ offset: UInt64, _ length: UInt64, isAllocated: Bool) {
        let (start, end) = (Int(offset), Int(offset + length))
        // A block that is only partly cleared stays allocated.
        let first = isAllocated ? start / Self.block : (start + Self.block - 1) / Self.block
        let last = isAllocated || end == contents.count ? (end + Self.block - 1) / Self.block : end / Self.block
        for index in first..<max(first, last) { blocks[index] = isAllocated }
    }

    func status(of context: ExportContext, offset: UInt64, length: UInt64, isOne: Bool, reply: StatusReply) {
        check(offset, length)
        // Report at most 16 MiB at a time.
        let extents = runs(Int(offset), min(Int(length), 16 << 20)).map { run in
            let flags =
                context == Self.written
                ? (run.isAllocated ? 1 : 0) : run.isAllocated ? 0 : StatusExtent.hole | StatusExtent.zero
            return StatusExtent(length: UInt64(run.length), flags: flags)
        }
        guard later != nil else { return reply.complete(with: extents) }
        answerLater { reply.complete(with: extents) }
    }

    func resize(to size: Int) {
        if size < contents.count {
            contents.removeLast(contents.count - size)
        } else {
            contents += [UInt8](repeating: 0, count: size - contents.count)
        }
        let count = (size + Self.block - 1) / Self.block
        blocks = Array(blocks.prefix(count)) + [Bool](repeating: false, count: max(0, count - blocks.count))
    }

    func read(offset: UInt64, length: Int, reply: PendingReply) {
        onRead?()
        check(offset, UInt64(length))
        var position = Int(offset)
        let parts = runs(position, length).map { run -> ReadPart in
            defer { position += run.length }
            guard run.isAllocated else { return .zeroes(run.length) }
            return contents.withUnsafeBytes {
                .data(Bytes(copying: UnsafeRawBufferPointer(rebasing: $0[position..<position + run.length])))
            }
        }
        let answer = {
            if case .data(let data) = parts[0], parts.count == 1 {
                reply.complete(with: data)
            } else {
                reply.complete(with: parts)
            }
        }
        if holdsReads { return heldReads.append(answer) }
        guard later != nil else { return answer() }
        answerLater(answer)
    }

    /// Holds back the answers to reads until `releaseReads`.
    func holdReads() {
        holdsReads = true
    }

    func releaseReads() {
        holdsReads = false
        let reads = heldReads
        heldReads = []
        for read in reads { read() }
    }

    func write(offset: UInt64, data: Bytes, fua: Bool, reply: PendingReply) {
        check(offset, UInt64(data.count))
        contents.withUnsafeMutableBytes { target in
            data.withUnsafeBytes {
                UnsafeMutableRawBufferPointer(rebasing: target[Int(offset)...]).copyMemory(from: $0)
            }
        }
        mark(offset, UInt64(data.count), isAllocated: true)
        succeed(reply)
    }

    func flush(reply: PendingReply) {
        succeed(reply)
    }

    func trim(offset: UInt64, length: UInt64, fua: Bool, reply: PendingReply) {
        check(offset, length)
        zero(offset, length)
        succeed(reply)
    }

    func writeZeroes(offset: UInt64, length: UInt64, options: ZeroOptions, reply: PendingReply) {
        check(offset, length)
        zero(offset, length)
        if options.contains(.noHole) { mark(offset, length, isAllocated: true) }
        succeed(reply)
    }

    func connectionLost(_ connection: ConnectionID, hasAsked: Bool) {
        lost.append(connection)
    }

    private func succeed(_ reply: PendingReply) {
        guard later != nil else { return reply.complete() }
        answerLater { reply.complete() }
    }

    private func answerLater(_ answer: @escaping () -> Void) {
        waiting.append(answer)
        guard waiting.count == 1 else { return }
        later?.execute {
            let answers = self.waiting
            self.waiting = []
            for answer in answers { answer() }
        }
    }

    private func zero(_ offset: UInt64, _ length: UInt64) {
        contents.withUnsafeMutableBytes { target in
            _ = UnsafeMutableRawBufferPointer(rebasing: target[Int(offset)..<Int(offset + length)])
                .initializeMemory(as: UInt8.self, repeating: 0)
        }
        mark(offset, length, isAllocated: false)
    }

    private func check(_ offset: UInt64, _ length: UInt64) {
        precondition(length > 0 && length <= size && offset <= size - length, "\(offset)+\(length) of \(size)")
        precondition((offset | length) % UInt64(fixed.blockSizes.minimum) == 0, "\(offset)+\(length) is not aligned")
        precondition(!fixed.isReadOnly || lost.isEmpty, "use after loss")
    }
}

/// Memory disks by name.
final class MemoryDirectory: ExportDirectory, @unchecked Sendable {
    let disks: [MemoryExport]
    private let loop: any EventLoop
    /// Names opened and not closed, confined to the loop.
    private(set) var open: [String] = []

    init(_ disks: [MemoryExport], on loop: any EventLoop) {
        self.disks = disks
        self.loop = loop
    }

    func open(_ name: String) async throws(OpenFailure) -> MemoryExport {
        let disk = try find(name)
        _ = try? await loop.submit { self.open.append(name) }.get()
        return disk
    }

    func describe(_ name: String) async throws(OpenFailure) -> ExportDescription {
        let disk = try find(name)
        do { return try await loop.submit { disk.description }.get() } catch {
            throw OpenFailure(.unavailable, "\(error)")
        }
    }

    private func find(_ name: String) throws(OpenFailure) -> MemoryExport {
        if name == "forbidden" { throw OpenFailure(.refused, "\(name) is not for you") }
        guard let disk = disks.first(where: { Name($0.description.name) == Name(name) }) else {
            throw OpenFailure(.notFound, "there is no export \(name)")
        }
        return disk
    }

    func list() async throws(OpenFailure) -> [String] {
        disks.map(\.description.name)
    }

    func close(_ export: MemoryExport) async {
        let name = export.description.name
        _ = try? await loop.submit { self.open.remove(at: self.open.firstIndex(of: name)!) }.get()
    }
}
