import Protocol
import Storage
import Wire

/// Plans pushes so that the versions of an object take no more space on the receiver than on the sender.
///
/// Versions are recovered oldest first. Each starts as a clone of a base, which is a version that the receiver already
/// has. Only the blocks that differ are sent. A block is known to be equal if both versions share its location in the
/// sender's store, or if the log or the version of the data shows no change to it.
extension PlacementGroup {
    // MARK: The primary

    /// The options for a push of the object, including the versions on the receiver that could be its base. The
    /// receiver may be this member.
    func pushOptions(for object: ObjectID, to osd: OSDID) -> PushOptions? {
        guard host.flags.level.supports(.deltaTransfers) else { return nil }
        var options = PushOptions(rights: [])
        if !hasEnoughCopies(object) || osd == me && successor == nil { options.rights.insert(.reserve) }
        if recovery.mayRepairFromBase(object) { options.rights.insert(.repairFromBase) }
        guard recovery.mayUseBase(for: object) else { return options }
        let head = object.head
        let clones =
            missing[head] == nil ? store.snapSet(of: head).clones : host.versions(of: head, in: range).map(\.snap)
        // A member has newer clones if only this one has changed, as when a snapshot is removed.
        let nearest = clones.filter { $0 < object.snap }.reversed() + clones.filter { $0 > object.snap && $0 != .head }
        let usable = nearest.lazy.map(head.at).filter { [self] clone in
            missing[clone] == nil && hasCurrentVersion(clone, on: osd) && damage.objects[clone] == nil
        }
        options.clones = usable.prefix(PGLimits.baseCandidates).map {
            PushBase(snap: $0.snap, version: store.version(of: $0))
        }
        let outdated = outdatedBase(for: object, on: osd) ?? unchangedData(of: object, on: osd).map { ($0, []) }
        // The push clears the finding, so it must not keep the bad blocks.
        if let outdated, !damage.needsRepair(object.at(outdated.base.snap), on: osd) { options.outdated = outdated }
        return options
    }

    private func hasCurrentVersion(_ object: ObjectID, on osd: OSDID) -> Bool {
        members[osd].map { !$0.isMissing(object) && isBackfilled($0, upTo: object) } ?? false
    }

    /// The member's outdated copy of the object. For a new clone, its outdated head, which the clone then replaces. The
    /// outdated head is used only if two members have the current one, or if the member is too full to store the clone
    /// otherwise.
    private func outdatedBase(for object: ObjectID, on osd: OSDID) -> (base: PushBase, changed: [Range<UInt64>])? {
        let missingItems = osd == me ? missing : members[osd]?.missing ?? [:]
        guard let outdated = missingItems.outdatedCopy(of: object),
            outdated.object == object || copyCount(of: object.head) >= 2
                || (osd == me ? host.isFull : members[osd]?.isFull == true)
        else { return nil }
        missedChanges.indexNewEntries(log) { recovery.missing.contains($0) || recovery.missing.contains($0.head) }
        let base = PushBase(snap: outdated.object.snap, version: outdated.have)
        return missedChanges.changedRanges(of: object, at: neededVersion(object), since: base).map {
            (base, Array($0.ranges))
        }
    }

    /// The member's copy of a clone, if it seems to have missed only trims. The member checks that.
    private func unchangedData(of clone: ObjectID, on osd: OSDID) -> PushBase? {
        guard missing[clone] == nil else { return nil }
        let (info, have) = (store.objectInfo(of: clone), outdatedVersion(of: clone, on: osd))
        return info.dataVersion <= have && have < info.version
            ? PushBase(snap: clone.snap, version: info.dataVersion) : nil
    }

    /// The version that another member has of an object that it needs; zero if it has none that is intact.
    private func outdatedVersion(of object: ObjectID, on osd: OSDID) -> Version {
        members[osd]?.missing[object]?.have ?? backfills.current(of: osd, at: .running)?.reportedVersions[object]
            ?? .zero
    }

    /// The receiver, which may be this member, cannot use the base. The push begins again without it.
    func baseRefused(_ base: ObjectID, for object: ObjectID, by osd: OSDID) {
        guard isActivated, let work = recovery.inProgress[object], osd == me || work.pushing.contains(osd) else {
            return
        }
        host.occurred(.baseRefused)
        if let index = members.index(of: osd), var missingItem = members[index].missing[base], missingItem.have != .zero
        {
            // An earlier push has begun to replace that copy.
            missingItem.have = .zero
            members[index].markMissing(missingItem)
        } else {
            recovery.disableDeltaPush(for: object)
        }
        osd == me ? restartPull(of: object) : pushOwnCopy(object, to: osd)
    }

    // MARK: The sender

    /// The ranges to send, with the base that leaves the least data.
    func planPush(of object: ObjectID, size: UInt64, _ options: PushOptions?) -> (RangeSet<UInt64>, PushPlan?) {
        let stored = RangeSet(host.extents(of: object, offset: 0, length: size))
        guard let options else { return (stored, nil) }
        func cost(_ ranges: RangeSet<UInt64>) -> Int { ranges.intersection(stored).ranges.reduce(0) { $0 + $1.count } }
        var best: (base: PushBase?, ranges: RangeSet<UInt64>) = (nil, stored)
        let clones = options.clones.filter { clone in
            missing[object.at(clone.snap)] == nil && store.version(of: object.at(clone.snap)) == clone.version
        }
        if let delta = host.delta(of: object, fromClosestOf: clones.map { object.at($0.snap) }) {
            best = (clones.first { $0.snap == delta.base.snap }, RangeSet(delta.differences))
        }
        if let (base, changed) = options.outdated, !stored.isEmpty, cost(RangeSet(changed)) <= cost(best.ranges) {
            best = (base, RangeSet(changed))
            host.occurred(.pushedOntoOutdated)
        } else if best.base != nil {
            host.occurred(.pushedOntoClone)
        }
        let unit = PGLimits.unitSize
        let units = best.ranges.intersection(stored).ranges.map { range in
            range.lowerBound / unit * unit..<min(size, (range.upperBound + unit - 1) / unit * unit)
        }
        return (best.ranges, PushPlan(base: best.base, units: Array(RangeSet(units).ranges), rights: options.rights))
    }
}
