import Protocol
import RADOS
import RBD
import Wire

/// Reads a diff at the source.
struct DifferenceReader {
    let source: MirroredImage
    let site: any MirrorSite
    let difference: Difference

    /// Passes the diff to a writer, starting at the writer's resume offset.
    func read(into writer: DifferenceWriter) async throws(RBDError) {
        try await withSnapshot(from: writer.start) { image, ranges throws(RBDError) in
            guard difference.sharesParent else {
                let scan = ExtentScan(of: image, query, in: ranges)
                scan.knownMatches = difference.lostRanges
                return try await Self.copy(image, scan, to: writer)
            }
            var offset = writer.start
            while offset < image.size { offset = try await Self.copyOwnData(image, at: offset, to: writer) }
        }
    }

    private var query: ImageQuery { difference.from.map { .hasChanged(since: $0.id) } ?? .hasData }

    /// Opens the diff's end snapshot. `body` also gets the ranges from `start` on that may have changed.
    func withSnapshot(
        from start: UInt64 = 0, _ body: (any ImageAccess, [Range<UInt64>]) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        let ids = [difference.to.id] + (difference.from.map { [$0.id] } ?? [])
        let changed = try await DataObjects(source.store).changed(
            source.info, since: difference.from, until: difference.to)
        let ranges = RangeSet(changed).union(difference.lostRanges).ranges.map { $0.clamped(to: start..<UInt64.max) }
        try await site.withImage(source.info.name, at: difference.to.name, as: .user) { image, info throws(RBDError) in
            guard info.id == source.info.id,
                info.header.snapshots.contains(where: { $0.id == difference.to.id && $0.name == difference.to.name })
            else { throw .contended(source.label) }
            try await body(image, ranges)
        }
        // If either snapshot was removed during the read, the diff may be incomplete.
        let left = Set(try await source.reloaded().info.header.snapshots.filter { !$0.isBeingRemoved }.map(\.id))
        guard left.isSuperset(of: ids) else {
            throw RBDError(errno: Errno.stale, "a snapshot of '\(source.label)' was removed while it was copied")
        }
    }

    private static func copy(_ image: any ImageAccess, _ scan: ExtentScan, to writer: DifferenceWriter)
        async throws(RBDError)
    {
        let reader = ImageReader(image, scan, window: ReadWindow(bytesPerSecond: writer.bytesPerSecond)) { writer.now }
        do {
            while let piece = try await reader.next() { try await writer.write(piece.part, at: piece.offset) }
        } catch {
            await reader.end()
            throw error
        }
    }

    // MARK: Clones

    /// Copies the clone's own data in the next 256 objects. Returns the offset after them.
    private static func copyOwnData(_ image: any ImageAccess, at start: UInt64, to writer: DifferenceWriter)
        async throws(RBDError) -> UInt64
    {
        let length = min(image.size - start, 256 * image.objectSize)
        let outcome = await image.begin(.ask(.depth, offset: start, length: length)).outcome
        guard case .extents(let extents) = outcome else {
            let errno = if case .failed(let errno) = outcome { errno } else { Errno.inputOutput }
            throw image.failure(errno, "its content at \(start) is unknown")
        }
        var (offset, own, holes): (UInt64, [Range<UInt64>], [Range<UInt64>]) = (start, [], [])
        for extent in extents {
            if extent.depth == 0 { holes.append(offset..<offset + extent.length) }
            if extent.depth == 1 { own.append(offset..<offset + extent.length) }
            offset += extent.length
        }
        // Zero the ranges that the source has discarded. Otherwise, the copy would read them from its parent.
        let inherited = ExtentScan(of: writer.image, .hasData, in: holes)
        do {
            while let found = try await inherited.next() {
                for range in found { try await writer.erase(range) }
            }
        } catch {
            await inherited.end()
            throw error
        }
        try await copy(image, ExtentScan(of: image, .depth, in: own), to: writer)
        return offset
    }
}
