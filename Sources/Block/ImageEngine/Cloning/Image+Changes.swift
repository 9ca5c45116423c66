import Protocol
import RADOS
import Wire

/// Queries an object to find its changes since a snapshot.
///
/// The object's versions describe only its own data. If the object inherits parent data now or did at the snapshot, its
/// owned blocks are also queried for both times. A block has changed if it is owned at only one of these times. A block
/// that is inherited at both times is unchanged.
struct ObjectComparison {
    /// One of the two points in time that are compared.
    struct PointInTime {
        let scope: SnapshotScope
        /// The parent overlap within this object, in bytes. Blocks in it come from the parent unless the clone owns
        /// them.
        let overlapInObject: UInt64
        var own: OwnBlocks?

        /// The ranges that are inherited from the parent.
        var parents: RangeSet<UInt64> {
            RangeSet((own ?? OwnBlocks.none).segments(in: 0..<overlapInObject).lazy.filter { !$0.isOwn }.map(\.range))
        }
    }

    /// The part of a request that needs the result.
    let part: RequestPart
    let object: ObjectName
    var earlier: PointInTime
    var now: PointInTime
    /// The ranges where the object's own bytes may differ.
    private var changes = RangeSet<UInt64>()
    private var hasVersions = false

    init(_ part: RequestPart, _ object: ObjectName, earlier: PointInTime, now: PointInTime) {
        (self.part, self.object, self.earlier, self.now) = (part, object, earlier, now)
    }

    /// The next query and its snapshot scope; nil when no more queries are needed.
    var nextQuery: (step: ObjectOperation, scope: SnapshotScope)? {
        // Query at the earlier snapshot, so that the OSD refuses if that snapshot was removed. Removal deletes the
        // snapshot's versions, and the remaining versions would wrongly show no change.
        if !hasVersions { return (.listSnaps, earlier.scope) }
        if earlier.own == nil { return (BlockOwnership.get, earlier.scope) }
        return now.own == nil ? (BlockOwnership.get, now.scope) : nil
    }

    /// Adds the result of a query. `output` is nil if the object does not exist or never did.
    mutating func addQueryResult(_ output: Bytes?) throws(WireError) {
        if hasVersions {
            let own = try output.map(BlockOwnership.decode) ?? OwnBlocks.none
            if earlier.own == nil { earlier.own = own } else { now.own = own }
            return
        }
        hasVersions = true
        guard let output else { return (earlier.own, now.own) = (OwnBlocks.none, OwnBlocks.none) }
        var reader = ByteReader(output)
        let versions = try ObjectSnapshots(from: &reader)
        let (since, until) = (earlier.scope.snap, now.scope.snap)
        changes = RangeSet(versions.changes(since: since, until: until))
        // If one version covers both points in time, the owned blocks are equal and need not be queried.
        let isSame = versions.areSame(since, until) && earlier.overlapInObject == now.overlapInObject
        if isSame || earlier.overlapInObject == 0 { earlier.own = .whole }
        if isSame || now.overlapInObject == 0 { now.own = .whole }
    }

    /// The object's ranges that may differ between the two points in time. Valid once all queries have returned.
    var result: [DepthExtent] {
        let (before, after) = (earlier.parents, now.parents)
        return changes.subtracting(before.union(after)).union(before.symmetricDifference(after)).ranges.map {
            DepthExtent(range: $0, depth: 1)
        }
    }
}

extension Image {
    /// Finds what has changed in an object since a snapshot, for a part of a request.
    func findObjectChanges(_ object: UInt64, since: SnapID, for part: RequestPart) {
        func overlapInObject(_ overlap: UInt64?) -> UInt64 { layout.bytes(of: object, before: overlap ?? 0) }
        let now = scope.snap == .head ? layering?.layers[0].overlap : overlaps[scope.snap]
        continueComparison(
            ObjectComparison(
                part, ImageNaming.dataObject(prefix: prefix, number: object),
                earlier: .init(scope: SnapshotScope(snap: since), overlapInObject: overlapInObject(overlaps[since])),
                now: .init(scope: scope, overlapInObject: overlapInObject(now))))
    }

    private func continueComparison(_ comparison: ObjectComparison) {
        guard let (step, scope) = comparison.nextQuery else {
            let output = DepthExtent.encode(comparison.result)
            return handlePartReply(
                comparison.part, OperationReply(number: 1, outcome: .done(errno: 0), outputs: [output]))
        }
        let token = PartToken.comparison(comparisons.add(comparison))
        objects.submit([step], on: comparison.object, scope: scope, token: token.packed, isUrgent: false)
    }

    /// Handles the reply to a query of an `ObjectComparison`.
    func handleComparisonReply(_ reply: OperationReply, _ number: Int) {
        var comparison = comparisons.remove(number)
        let isThere = reply.outcome == .done(errno: 0)
        guard reply.isAnswer, isThere || reply.outcome == .done(errno: Errno.noEntry) else {
            return handlePartReply(comparison.part, reply)
        }
        do throws(WireError) { try comparison.addQueryResult(isThere ? reply.outputs.first ?? .empty : nil) } catch {
            let failure = OperationReply(number: 1, outcome: .done(errno: Errno.inputOutput))
            return handlePartReply(comparison.part, failure)
        }
        continueComparison(comparison)
    }
}
