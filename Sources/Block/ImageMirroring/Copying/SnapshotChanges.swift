import Protocol
import RADOS
import RBD
import Wire

/// Keeps the data that a job has copied if a user removes a snapshot of the running diff.
///
/// No diff can begin at a removed snapshot. So the job notes beforehand where each user snapshot differs from the round
/// that it copies last. Two snapshots are equal wherever both equal that round.
struct SnapshotChanges {
    private let site: any MirrorSite
    private let round: ImageSnapshot
    private var known: [SnapID: RangeSet<UInt64>] = [:]

    init(until round: ImageSnapshot, at site: any MirrorSite) { (self.round, self.site) = (round, site) }

    /// Call this before the diff is applied. After a failure, only `redirect` is impossible.
    mutating func note(_ difference: Difference, of source: MirroredImage) async {
        let snapshots = difference.snapshots
        known = known.filter { id, _ in snapshots.contains { $0.id == id } }
        guard difference.hasUserSnapshot, !difference.sharesParent else { return }
        for snapshot in snapshots where snapshot.service == nil {
            known[snapshot.id] = try? await changes(since: snapshot, of: source)
        }
    }

    private func changes(since snapshot: ImageSnapshot, of source: MirroredImage) async throws(RBDError)
        -> RangeSet<UInt64>?
    {
        if snapshot.id == round.id { return RangeSet() }
        if let ranges = known[snapshot.id] { return ranges }
        return try await DifferenceReader(source: source, site: site, difference: Difference(from: snapshot, to: round))
            .ranges(atMost: MirrorLimits.rememberedRanges)
    }

    /// Lets the job continue with `next` after `failed` has lost a snapshot. `wasResumed` is true if an earlier job has
    /// begun `failed`. Returns false if the copied data cannot be used.
    func redirect(
        _ job: inout CopyJob, from failed: Difference, wasResumed: Bool, to next: Difference, of source: MirroredImage
    ) async throws(RBDError) -> Bool {
        let sizes = [failed.from?.size ?? .zero, failed.to.size, next.to.size, round.size]
        guard let (confirmed, unconfirmed) = job.reached, sizes == sizes.sorted(), !job.copy.readsFromParent,
            failed.lostRanges.isEmpty, next.lostRanges.isEmpty,
            job.copy.mirror.content == .between(failed.from?.created, failed.to.created),
            let ofNext = try await changes(since: next.to, of: source)
        else { return false }
        let size = next.to.size.rawValue
        var (outdated, offset) = (unconfirmed, confirmed)
        if next.to.id != failed.to.id {
            guard let ofEnd = known[failed.to.id] else { return false }
            // An earlier job may have written beyond its last checkpoint.
            outdated.formUnion(ofEnd.union(ofNext).intersection(RangeSet(0..<(wasResumed ? size : confirmed))))
        }
        if let from = failed.from, from.id != next.from?.id {
            guard let ofStart = known[from.id] else { return false }
            outdated.formUnion(ofStart.union(ofNext).subtracting(RangeSet(0..<confirmed)))
            offset = size
        }
        let ranges = Array(outdated.intersection(RangeSet(0..<size)).ranges)
        let reader = DifferenceReader(source: source, site: site, difference: Difference(to: next.to))
        try await job.redirect(to: next, at: offset) { writer throws(RBDError) in
            try await reader.replace(ranges, into: writer)
        }
        return true
    }
}
