import Glibc
import RADOS
import RBD
import Wire

/// An open snapshot that is being backed up. For a clone, reads include the parent's data.
struct SnapshotSource: BackupSource {
    private let owner: ClusterImage
    private let info: ImageInfo
    private let snapshot: ImageSnapshot
    private let image: AsyncImage

    static func with<Output>(
        _ snapshot: ImageSnapshot, of owner: ClusterImage, _ body: (SnapshotSource) async throws -> Output
    ) async throws -> Output {
        let info = try await owner.readCurrentInfo()
        return try await AsyncImage.with(info.name, at: snapshot.name, in: owner.pool) { image in
            try image.expect(info)
            // Check the id, because another snapshot may have taken the name since the lookup.
            guard image.info.header.snapshots.contains(where: { $0.id == snapshot.id && $0.name == snapshot.name })
            else { throw removed }
            return try await body(SnapshotSource(owner: owner, info: image.info, snapshot: snapshot, image: image))
        }
    }

    private static let removed = BackupError(errno: ESTALE, "a snapshot that it needs was removed meanwhile: try again")

    func rangesWithData(from offset: UInt64, _ body: (Range<UInt64>) -> Void) async throws {
        try await scan(.hasData, offset..<image.size, since: nil, body)
    }

    /// The objects that a resize has truncated count as changed, even if the image has grown again.
    func rangesChanged(since token: String, below end: UInt64, _ body: (Range<UInt64>) -> Void) async throws -> Bool {
        guard let base = ClusterImage.snapshot(token, in: info.header), base.id < snapshot.id else { return false }
        // A patch is found by comparing both snapshots, so the base must still have what its backup has.
        guard info.header.lostRanges(since: base.id).isEmpty else { return false }
        try await scan(.hasChanged(since: base.id), 0..<end, since: base, body)
        return true
    }

    private func scan(
        _ query: ImageQuery, _ part: Range<UInt64>, since base: ImageSnapshot?, _ body: (Range<UInt64>) -> Void
    ) async throws {
        let ranges = try await owner.images.changed(info, since: base, until: snapshot).map { $0.clamped(to: part) }
        try await ExtentScan(of: image, query, in: ranges).forEach { found in
            try Task.checkCancellation()
            for range in found { body(range) }
        }
    }

    func read(_ range: Range<UInt64>) async throws -> Bytes? {
        switch await image.begin(.read(offset: range.lowerBound, length: range.count)).outcome {
        case .data(let data): return data
        case .zeroes: return nil
        case .parts(let parts):
            return Bytes(count: range.count) { buffer in
                var rest = buffer[...]
                for part in parts {
                    let piece = UnsafeMutableRawBufferPointer(rebasing: rest.prefix(part.count))
                    if case .data(let data) = part {
                        data.withUnsafeBytes { piece.copyMemory(from: $0) }
                    } else {
                        piece.initializeMemory(as: UInt8.self, repeating: 0)
                    }
                    rest = rest.dropFirst(part.count)
                }
                precondition(rest.isEmpty, "a read of \(range.count) bytes lacks \(rest.count)")
            }
        case .failed(ESTALE): throw Self.removed
        case .failed(let code):
            throw BackupError(errno: code, "reading at \(range.lowerBound): \(String(cString: strerror(code)))")
        case .done, .extents: preconditionFailure("a read has ended without data")
        }
    }

    func withBase<Output>(_ token: String?, _ body: ((any BackupSource)?) async throws -> Output) async throws -> Output
    {
        guard let token else { return try await body(nil) }
        guard let base = ClusterImage.snapshot(token, in: info.header) else { throw Self.removed }
        do { return try await Self.with(base, of: owner) { try await body($0) } } catch let error as RBDError
            where error.errno == ENOENT
        {
            throw Self.removed
        }
    }

    func requireSnapshots(base token: String?) async throws {
        let header = try await owner.readCurrentInfo().header
        guard header.snapshots.contains(where: { $0.id == snapshot.id && !$0.isBeingRemoved }),
            token.map({ ClusterImage.snapshot($0, in: header) != nil }) ?? true
        else { throw Self.removed }
    }
}
