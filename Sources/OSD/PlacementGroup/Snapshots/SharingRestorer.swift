import Protocol
import Storage
import Wire

/// Asks the store to share the unchanged blocks of versions that were stored as whole copies. Blocks that were written
/// again keep their own space, even if they have the same content.
///
/// Attributes may be damaged or outdated. That does no harm, because the store compares the bytes.
struct SharingRestorer<Host: PGHost> {
    let host: Host
    let isErasureCoded: Bool

    /// Lets a version share blocks with the next older clone.
    func restore(of version: ObjectID) {
        guard let set = try? SnapSet(decoding: snapshotsAttribute(of: version.head)),
            let older = set.clones.last(where: { $0 < version.snap })
        else { return }
        share(version, with: version.at(older))
    }

    /// Lets a clone that has just arrived, and each newer version, share blocks with the next older one. Newer versions
    /// may have been recovered first, because clients waited for them. Outdated ones count too: they become bases.
    func restore(from clone: ObjectID, in range: ObjectRange) {
        let versions = host.versions(of: clone.head, in: range)
        let neighbours = zip(versions.dropFirst(), versions).drop { version, _ in version.snap < clone.snap }
        for (version, older) in neighbours.prefix(PGLimits.baseCandidates) { share(version, with: older) }
    }

    private func share(_ version: ObjectID, with older: ObjectID) {
        let stored = snapshotsAttribute(of: version)
        let overlap =
            try? version.snap == .head ? SnapSet(decoding: stored).overlap : CloneRecord(decoding: stored).overlap
        guard let overlap, let size = host.size(of: version) else { return }
        let all = StorageLimits.objectSize
        // The overlap has the client's offsets, which are not those of an overlay.
        let ranges = isErasureCoded ? [0..<size] : overlap.ranges(upTo: size)
        host.shareEqualData(
            of: version, with: older, in: ranges.map { $0.upperBound == size ? $0.lowerBound..<all : $0 })
    }

    private func snapshotsAttribute(of object: ObjectID) -> Bytes {
        host.attribute(Name.snapshotsAttribute, of: object) ?? .empty
    }
}
