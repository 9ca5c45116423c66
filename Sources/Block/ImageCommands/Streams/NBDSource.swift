import CNBD
import CommandSupport
import Glibc
import Wire

/// Reads the export of an NBD server sequentially, with readahead. Used by one task at a time.
final class NBDSource: ImageSource {
    let path: String
    let size: UInt64?
    private let connection: OpaquePointer
    /// Reads in progress, in order, with their memory.
    private var reads: [(offset: UInt64, memory: AlignedMemory, number: Int64)] = []
    private var next: UInt64 = 0
    /// The data that is being read.
    private var range: Range<UInt64> = 0..<0
    /// The extents that the server has reported, starting at `known.start`.
    private var known: (start: UInt64, extents: [(length: UInt64, isZero: Bool)]) = (0, [])

    private static let readsAhead = 8

    /// Whether a path is the URI of an NBD server.
    static func isNBDURI(by path: String) -> Bool {
        ["nbd://", "nbds://", "nbd+unix://", "nbds+unix://"].contains { path.hasPrefix($0) }
    }

    init(_ uri: String, called name: String? = nil) throws(CommandError) {
        path = name ?? uri
        guard let connection = nacre_nbd_connect(uri) else { throw Self.failure(name ?? uri) }
        let size = nacre_nbd_size(connection)
        guard size >= 0 else {
            let failure = Self.failure(uri)
            nacre_nbd_close(connection)
            throw failure
        }
        (self.connection, self.size) = (connection, UInt64(size))
    }

    /// Closing the connection also cancels the pending reads into this object's buffers.
    deinit { nacre_nbd_close(connection) }

    private static func failure(_ uri: String) -> CommandError {
        CommandError(errno: nacre_nbd_errno(), "\(uri): \(String(cString: nacre_nbd_error()))")
    }

    func data(from offset: UInt64) throws(CommandError) -> Range<UInt64>? {
        var position = offset
        while let size, position < size {
            if try isZero(at: position) {
                position += known.extents[0].length
                continue
            }
            var end = position
            while end < size, end - position < 1 << 30, try !isZero(at: end) { end += known.extents[0].length }
            range = position..<min(end, size)
            next = position
            return range
        }
        return nil
    }

    /// Whether the extent at `offset` is zero. `offset` must not be before the end of the previous extent.
    private func isZero(at offset: UInt64) throws(CommandError) -> Bool {
        while let first = known.extents.first, known.start < offset {
            let passed = min(first.length, offset - known.start)
            known.start += passed
            known.extents[0].length -= passed
            if known.extents[0].length == 0 { known.extents.removeFirst() }
        }
        if known.extents.isEmpty || known.start != offset {
            known = (offset, [])
            // An NBD request must be shorter than 4 GiB.
            let length = min((size ?? 0) - offset, 2 << 30)
            let status = withUnsafeMutablePointer(to: &known) { known in
                nacre_nbd_extents(connection, offset, length, known) { context, length, isZero in
                    typealias Known = (start: UInt64, extents: [(length: UInt64, isZero: Bool)])
                    guard length > 0 else { return }
                    context?.assumingMemoryBound(to: Known.self).pointee.extents.append((length, isZero != 0))
                }
            }
            guard status == 0, !known.extents.isEmpty else { throw Self.failure(path) }
        }
        return known.extents[0].isZero
    }

    func read(at offset: UInt64, _ count: Int) throws(CommandError) -> Bytes? {
        precondition(reads.first.map { $0.offset == offset } ?? (next == offset), "an export is read in order")
        while reads.count < Self.readsAhead, next < range.upperBound {
            let piece = UInt64(InputFile.pieceBytes)
            let length = Int(min(range.upperBound - next, piece - next % piece))
            let memory = AlignedMemory(count: length, alignment: 4096)
            let number = nacre_nbd_read(connection, memory.base, length, next)
            guard number >= 0 else { throw Self.failure(path) }
            reads.append((next, memory, number))
            next += UInt64(length)
        }
        let read = reads[0]
        precondition(
            read.memory.count == count, "an export is read in pieces of \(read.memory.count) bytes, not \(count)")
        while true {
            switch nacre_nbd_wait(connection, read.number, 100) {
            case 0: if Task.isCancelled { throw .interrupted }
            case 1:
                reads.removeFirst()
                return read.memory.bytes(0..<count)
            default: throw Self.failure(path)
            }
        }
    }
}
