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
        if difference.hasUserSnapshot { try await writer.confirm() }
        try await withSnapshot(from: writer.start) { image, ranges throws(RBDError) in
            guard difference.sharesParent else {
                let scan = ExtentScan(of: image, query, in: ranges)
                scan.knownMatches = difference.lostRanges
                return try await copy(image, scan, to: writer)
            }
            var offset = writer.start
            while offset < image.size { offset = try await copyOwnData(image, at: offset, to: writer) }
        }
    }

    /// Makes these ranges of the copy equal to the diff's end snapshot.
    func replace(_ ranges: [Range<UInt64>], into writer: DifferenceWriter) async throws(RBDError) {
        for range in ranges { try await writer.erase(range) }
        try await writer.finish()
        try await withOpenSnapshot { image throws(RBDError) in
            try await copy(image, ExtentScan(of: image, .hasData, in: ranges), to: writer)
        }
    }

    /// The ranges that the diff covers; nil if there are more than `limit`.
    func ranges(atMost limit: Int) async throws(RBDError) -> RangeSet<UInt64>? {
        var all = RangeSet<UInt64>()
        try await withSnapshot { image, ranges throws(RBDError) in
            let scan = ExtentScan(of: image, query, in: ranges)
            do throws(RBDError) {
                while all.ranges.count <= limit, let found = try await scan.next() {
                    for range in found { all.insert(contentsOf: range) }
                }
            } catch {
                await scan.end()
                throw error
            }
            await scan.end()
        }
        return all.ranges.count <= limit ? all : nil
    }

    private var query: ImageQuery { difference.from.map { .hasChanged(since: $0.id) } ?? .hasData }

    /// Opens the diff's end snapshot. `body` also gets the ranges from `start` on that may have changed.
    func withSnapshot(
        from start: UInt64 = 0, _ body: (any ImageAccess, [Range<UInt64>]) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        let changed = try await DataObjects(source.store).changed(
            source.info, since: difference.from, until: difference.to)
        let ranges = RangeSet(changed).union(difference.lostRanges).ranges.map { $0.clamped(to: start..<UInt64.max) }
        try await withOpenSnapshot { image throws(RBDError) in try await body(image, ranges) }
    }

    private func withOpenSnapshot(_ body: (any ImageAccess) async throws(RBDError) -> Void) async throws(RBDError) {
        try await site.withImage(source.info.name, at: difference.to.name, as: .user) { image, info throws(RBDError) in
            guard info.id == source.info.id,
                info.header.snapshots.contains(where: { $0.id == difference.to.id && $0.name == difference.to.name })
            else { throw .contended(source.label) }
            try await body(image)
        }
        try await requireSnapshots()
    }

    /// If either snapshot is removed during a read, the diff may be incomplete.
    private func requireSnapshots() async throws(RBDError) {
        let ids = difference.snapshots.map(\.id)
        let left = Set(try await source.reloaded().info.header.snapshots.filter { !$0.isBeingRemoved }.map(\.id))
        guard left.isSuperset(of: ids) else {
            throw RBDError(errno: Errno.stale, "a snapshot of '\(source.label)' was removed while it was copied")
        }
    }

    private func copy(_ image: any ImageAccess, _ scan: ExtentScan, to writer: DifferenceWriter)
        async throws(RBDError)
    {
        let reader = ImageReader(image, scan, window: ReadWindow(bytesPerSecond: writer.bytesPerSecond)) { writer.now }
        var checked = writer.now
        do {
            while let piece = try await reader.next() {
                try await writer.write(piece.part, at: piece.offset)
                guard difference.hasUserSnapshot, abs(writer.now - checked) >= MirrorLimits.confirmSeconds else {
                    continue
                }
                try await requireSnapshots()
                try await writer.confirm()
                checked = writer.now
            }
        } catch {
            await reader.end()
            throw error
        }
    }

    // MARK: Clones

    /// Copies the clone's own data in the next 256 objects. Returns the offset after them.
    private func copyOwnData(_ image: any ImageAccess, at start: UInt64, to writer: DifferenceWriter)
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
