import Protocol
import RADOS
import Wire

/// An open image, or a snapshot of one, with an async interface. Several tasks may use it at the same time. Requests on
/// the same bytes are done in the order in which they were started.
///
/// When a write returns, it is on the disks of all OSDs of its object, so there is nothing to flush. The image cannot
/// be removed while it is open, so close it.
public final class Disk: Sendable {
    /// The image's name.
    public let spec: ImageSpec
    private let image: AsyncImage

    private init(_ image: AsyncImage, _ spec: ImageSpec) {
        self.image = image
        self.spec = spec
    }

    /// Opens the image `[pool/[namespace/]]image[@snap]`. Throws ENOENT when it does not exist.
    public static func open(_ text: String, in cluster: Cluster) async throws(RBDError) -> Disk {
        let spec = try ImageSpec(parsing: text)
        let pool: RADOSPool
        do { pool = try await cluster.pool(spec.place) } catch { throw RBDError(error, spec.description) }
        return Disk(try await AsyncImage.open(spec.image, at: spec.snapshot, in: pool), spec)
    }

    /// The current size of the image in bytes.
    public var size: UInt64 {
        get async throws(RBDError) {
            do { return try await image.currentSize() } catch { throw removedError }
        }
    }

    /// Reads `count` bytes, at most `ImageLimits.transfer`. Past the end is EINVAL.
    public func read(_ count: Int, at offset: UInt64) async throws(RBDError) -> [UInt8] {
        let outcome = await image.begin(.read(offset: offset, length: count)).outcome
        switch outcome {
        case .data(let data): return data.array
        case .zeroes: return [UInt8](repeating: 0, count: count)
        case .parts(let parts):
            var all: [UInt8] = []
            all.reserveCapacity(count)
            for part in parts {
                switch part {
                case .data(let data): data.withUnsafeBytes { all.append(contentsOf: $0) }
                case .zeroes(let count): all.append(contentsOf: repeatElement(0, count: count))
                }
            }
            return all
        case .failed(let errno): throw failure(errno, "\(count) bytes at \(offset) cannot be read")
        case .done, .extents: preconditionFailure("a read ended with \(outcome)")
        }
    }

    /// Writes `data`, at most `ImageLimits.transfer` bytes, which is durable when this returns. Past the end is ENOSPC.
    /// A snapshot refuses with EROFS.
    public func write(_ data: [UInt8], at offset: UInt64) async throws(RBDError) {
        let data = Bytes(data)
        try await performChange(
            "\(data.count) bytes at \(offset) cannot be written", .write(offset: offset, data: data))
    }

    /// Discards a range. It reads as zeros afterwards, and takes no space.
    public func discard(_ length: UInt64, at offset: UInt64) async throws(RBDError) {
        try await performChange(
            "\(length) bytes at \(offset) cannot be discarded", .discard(offset: offset, length: length))
    }

    /// Closes the image, after all operations have ended.
    public func close() async { await image.close() }

    private func performChange(_ what: String, _ operation: ImageOperation) async throws(RBDError) {
        guard spec.snapshot == nil else { throw failure(Errno.readOnly, "\(what): snapshots are read-only") }
        if case .failed(let errno) = await image.begin(operation).outcome { throw failure(errno, what) }
    }

    private func failure(_ errno: Int32, _ what: String) -> RBDError {
        RBDError(errno: errno, "image '\(spec)': \(what): \(RADOSError.text(errno))")
    }

    private var removedError: RBDError {
        RBDError(errno: Errno.timedOut, "image '\(spec)': the connection to the cluster was closed")
    }
}

extension ByteCount {
    /// A number of MiB.
    public static func mebibytes(_ count: UInt64) -> ByteCount { ByteCount(count << 20) }
    /// A number of GiB.
    public static func gibibytes(_ count: UInt64) -> ByteCount { ByteCount(count << 30) }
}
