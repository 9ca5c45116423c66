import Protocol
import RADOS
import Wire

/// Resumable imports from an immutable source. As with any import, the image cannot be opened before it is complete.
/// But the incomplete image survives an interruption, and the repeated command resumes writing it.
package struct ResumableImport: Sendable {
    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    private static let sourceAnnotation = "fill_source"
    fileprivate static let offsetAnnotation = "fill_offset"
    /// Set when all contents are written, before the image exists.
    static let completedAnnotation = "fill_done"

    /// Creates an image, and calls `fill` to write its contents. Resumes the import if an earlier call with this
    /// `source` was interrupted. Throws EEXIST if the image exists.
    package func createResumably(
        _ name: Name, size: ByteCount, options: ImageOptions, from source: String,
        fill: (ImportProgress) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        if let claim = try await store.claim(name), claim.isCreating,
            try await isImported(from: source, id: claim.id, name),
            try await store.header(of: claim.id, name)?.isBeingRemoved == false
        {
            try await ImageClients(store).requireNoWatchers(claim.id, name)
            try await resumeImport(claim.id, name, fill)
            return try await ImageCreator(store).finishCreation(claim.id, name)
        }
        _ = try await ImageCreator(store).create(name, size: size, options: options, parent: nil) {
            id throws(RBDError) in
            _ = try await ImageMetadata(store).replaceAnnotation(
                Self.sourceAnnotation, nil, with: Bytes(source), ofID: id, name)
            try await resumeImport(id, name, fill)
        }
    }

    private func resumeImport(
        _ id: String, _ name: Name, _ fill: (ImportProgress) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        guard try await ImageMetadata(store).annotation(Self.completedAnnotation, ofID: id, name) == nil else { return }
        let progress = ImportProgress(
            store: store.acting(as: .creator(id: id)), id: id, name: name,
            stored: try await ImageMetadata(store).annotation(Self.offsetAnnotation, ofID: id, name))
        try await fill(progress)
        _ = try await ImageMetadata(store).replaceAnnotation(
            Self.completedAnnotation, nil, with: Bytes("1"), ofID: id, name)
    }

    /// Whether the image with this id is or was filled from this source.
    package func isImported(from source: String, id: String, _ name: Name) async throws(RBDError) -> Bool {
        try await ImageMetadata(store).annotation(Self.sourceAnnotation, ofID: id, name) == Bytes(source)
    }

    /// Whether a call of `createResumably` has begun this image, and has not completed it.
    package func hasUnfinishedImport(_ name: Name) async throws(RBDError) -> Bool {
        guard let claim = try await store.claim(name), claim.isCreating else { return false }
        return try await ImageMetadata(store).annotation(Self.sourceAnnotation, ofID: claim.id, name) != nil
    }

    fileprivate func isIncomplete(_ id: String, _ name: Name) async throws(RBDError) -> Bool {
        try await store.claim(name).map { $0.id == id && $0.isCreating } ?? false
    }
}

/// The progress of a resumable import.
package struct ImportProgress: Sendable {
    /// The store, with the actor that can see the incomplete image.
    package let store: ImageStore
    package let id: String
    fileprivate let name: Name
    fileprivate var stored: Bytes?

    /// Everything before this offset is written.
    package var offset: UInt64 { stored.flatMap { UInt64(String($0)) } ?? 0 }

    /// Records that everything before `offset` is durable. Throws if another command has taken over. Must also be
    /// called after opening the image, and before the first write.
    package mutating func advance(to offset: UInt64) async throws(RBDError) {
        let new = Bytes("\(offset)")
        guard try await ResumableImport(store).isIncomplete(id, name),
            try await ImageMetadata(store).replaceAnnotation(
                ResumableImport.offsetAnnotation, stored, with: new, ofID: id, name)
        else { throw .contended(store.displayName(name)) }
        stored = new
    }
}
