import Protocol
import Wire

extension ImageLayout {
    /// The snapshots under which a missing object of a clone gets its parent's data.
    ///
    /// The copy-up uses the oldest possible snap context, so that the newer snapshots get the data, too, and no longer
    /// need the parent. It cannot include a snapshot whose parent overlap in this object differs from the image's.
    ///
    /// - Parameters:
    ///   - overlap: how much of the parent the image shows.
    ///   - overlaps: the overlap of each snapshot that has a parent.
    package func copyUpContext(
        of object: UInt64, _ context: SnapContext, overlap: UInt64, overlaps: [SnapID: UInt64]
    ) -> SnapContext {
        let displayName = bytes(of: object, before: overlap)
        let older = context.snaps.drop { bytes(of: object, before: overlaps[$0] ?? 0) == displayName }
        return older.first.flatMap { SnapContext(sequence: $0, snaps: Array(older)) } ?? .none
    }
}

extension ImageHeader {
    /// See `ImageLayout.copyUpContext`.
    package func copyUpContext(of object: UInt64) -> SnapContext {
        layout.copyUpContext(of: object, context, overlap: parent?.overlap.rawValue ?? 0, overlaps: overlaps)
    }
}
