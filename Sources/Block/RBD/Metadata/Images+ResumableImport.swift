import Protocol
import RADOS
import Wire

/// Resumable imports from an immutable source. As with any import, the image cannot be opened before it is complete.
/// But the incomplete image survives an interruption, and the repeated command resumes writing it.
extension Images {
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
        if let claim = try await claim(name), claim.isCreating, try await isImported(from: source, id: claim.id, name),
            try await header(of: claim.id, name)?.isBeingRemoved == false
        {
            try await requireNoWatchers(claim.id, name)
            try await resumeImport(claim.id, name, fill)
            return try await ImageCreator(self).finishCreation(claim.id, name)
        }
        _ = try await create(name, size: size, options: options, parent: nil) { id throws(RBDError) in
            _ = try await replaceAnnotation(Self.sourceAnnotation, nil, with: Bytes(source), ofID: id, name)
            try await resumeImport(id, name, fill)
        }
    }

    private func resumeImport(
        _ id: String, _ name: Name, _ fill: (ImportProgress) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        guard try await annotation(Self.completedAnnotation, ofID: id, name) == nil else { return }
        let progress = ImportProgress(
            images: acting(as: .creator(id: id)), id: id, name: name,
            stored: try await annotation(Self.offsetAnnotation, ofID: id, name))
        try await fill(progress)
        _ = try await replaceAnnotation(Self.completedAnnotation, nil, with: Bytes("1"), ofID: id, name)
    }

    /// Whether the image with this id is or was filled from this source.
    package func isImported(from source: String, id: String, _ name: Name) async throws(RBDError) -> Bool {
        try await annotation(Self.sourceAnnotation, ofID: id, name) == Bytes(source)
    }

    /// Whether a call of `createResumably` has begun this image, and has not completed it.
    package func hasUnfinishedImport(_ name: Name) async throws(RBDError) -> Bool {
        guard let claim = try await claim(name), claim.isCreating else { return false }
        return try await annotation(Self.sourceAnnotation, ofID: claim.id, name) != nil
    }

    fileprivate func isIncomplete(_ id: String, _ name: Name) async throws(RBDError) -> Bool {
        try await claim(name).map { $0.id == id && $0.isCreating } ?? false
    }
}

/// The progress of a resumable import.
package struct ImportProgress: Sendable {
    /// The pool's images, with the actor that can see the incomplete image.
    package let images: Images
    package let id: String
    fileprivate let name: Name
    fileprivate var stored: Bytes?

    /// Everything before this offset is written.
    package var offset: UInt64 { stored.flatMap { UInt64(String($0)) } ?? 0 }

    /// Records that everything before `offset` is durable. Throws if another command has taken over. Must also be
    /// called after opening the image, and before the first write.
    package mutating func advance(to offset: UInt64) async throws(RBDError) {
        let new = Bytes("\(offset)")
        guard try await images.isIncomplete(id, name),
            try await images.replaceAnnotation(Images.offsetAnnotation, stored, with: new, ofID: id, name)
        else { throw .contended(images.displayName(name)) }
        stored = new
    }
}
