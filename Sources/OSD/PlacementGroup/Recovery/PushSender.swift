import Protocol
import Storage
import Wire

/// An object that is being sent to a member.
struct PushKey: Hashable {
    var target: OSDID
    var object: ObjectID
}

/// Work that pauses so that clients keep their share of the time.
private enum PausedWork {
    case push(PushKey)
    /// The ack of a pushed chunk, which lets the sender push the next one.
    case confirmation(ObjectID, to: OSDID)

    /// The object that is being sent.
    var object: ObjectID {
        switch self {
        case .push(let key): key.object
        case .confirmation(let object, _): object
        }
    }
}

/// Plans pushes, sends their chunks, and paces them. A replica sends the objects that the primary pulls.
///
/// The versions of an object should take no more space on the receiver than on the sender. So they are recovered oldest
/// first. Each starts as a clone of a base, which is a version that the receiver already has. Only the blocks that
/// differ are sent. A block is known to be equal if both versions share its location in the sender's store, or if the
/// log, the history or the version of the data shows no change to it.
final class PushSender<Host: PGHost>: PGComponent<Host>, UsesPeerer, UsesScheduler, UsesReader, ReadsRecovery,
    UsesRecoverer, ReadsBackfills, UsesBackfiller, ReadsDamage
{
    /// The primary pushes only once it is activated. On other OSDs, each push is locked from its start.
    private var pushes: [PushKey: OutgoingPush] = [:]
    /// Paused work, by the pause number passed to the host.
    private var paused: [UInt32: PausedWork] = [:]
    /// The log's entries for the objects that members lack.
    private var missedChanges = MissedChanges()

    /// True while parts of the object are still to be sent.
    func isSending(_ object: ObjectID) -> Bool { pushes.keys.contains { $0.object == object } }
    func isSending(_ key: PushKey) -> Bool { pushes[key] != nil }

    func cancel() { (pushes, paused, missedChanges) = ([:], [:], MissedChanges()) }
    func forgetMissedChanges() { missedChanges = MissedChanges() }
    func endPush(_ key: PushKey) { pushes[key] = nil }

    /// Records a write in the pushes of the objects that it changes.
    func recordWrite(by operations: [Transaction.Operation], _ entries: [LogEntry]) {
        for key in pushes.keys.filter({ key in entries.contains { $0.object == key.object } }) {
            pushes[key]?.recordWrite(by: operations, on: key.object)
        }
    }

    // MARK: Plans

    /// The options for a push of the object, including the versions on the receiver that could be its base. The
    /// receiver may be this member.
    func pushOptions(for object: ObjectID, to osd: OSDID) -> PushOptions? {
        guard host.flags.level.supports(.deltaTransfers) else { return nil }
        var options = PushOptions(rights: [])
        if !recoverer.hasEnoughCopies(object) || osd == me && peerer.successor == nil {
            options.rights.insert(.reserve)
        }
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
        members[osd].map { !$0.isMissing(object) && backfiller.isBackfilled($0, upTo: object) } ?? false
    }

    /// The member's outdated copy of the object. For a new clone, its outdated head, which the clone then replaces. The
    /// outdated head is used only if two members have the current one, or if the member is too full to store the clone
    /// otherwise.
    private func outdatedBase(for object: ObjectID, on osd: OSDID) -> (base: PushBase, changed: [Range<UInt64>])? {
        guard let base = outdatedCopy(of: object, on: osd),
            base.snap == object.snap || recoverer.copyCount(of: object.head) >= 2
                || (osd == me ? host.isFull : members[osd]?.isFull == true)
        else { return nil }
        let isBackfilling = members.contains { !$0.isComplete }
        missedChanges.indexNewEntries(log) {
            isBackfilling || recovery.missing.contains($0) || recovery.missing.contains($0.head)
        }
        let changed = missedChanges.changedRanges(of: object, at: neededVersion(object), since: base, after: history) {
            neededVersion(object.at($0)) == .zero
        }
        if changed != nil, backfills.isPending(object, on: osd) { host.occurred(.backfilledOntoOutdated) }
        return changed.map { (base, Array($0.ranges)) }
    }

    /// The intact earlier state that a member has of an object, or else of its head.
    private func outdatedCopy(of object: ObjectID, on osd: OSDID) -> PushBase? {
        if let item = (osd == me ? missing : members[osd]?.missing ?? [:]).outdatedCopy(of: object) {
            return PushBase(snap: item.object.snap, version: item.have)
        }
        guard host.flags.level.supports(.changeHistory), let backfill = backfills.current(of: osd, at: .running) else {
            return nil
        }
        return [object, object.head].map { PushBase(snap: $0.snap, version: backfill.reportedVersions[$0] ?? .zero) }
            .first { $0.version != .zero }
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

    /// The ranges to send, with the base that leaves the least data.
    private func planPush(of object: ObjectID, size: UInt64, _ options: PushOptions?) -> (RangeSet<UInt64>, PushPlan?) {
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

    // MARK: Sending

    /// Pushes an object. `need` is nil when the primary pushes its current state, which may be a removal. With
    /// `isOnlyCopy`, all data is checked for readability before any is sent. Otherwise a failed push could destroy the
    /// target's older version, which may be the last readable copy.
    func startPush(of object: ObjectID, at need: Version?, isOnlyCopy: Bool, options: PushOptions?, to target: OSDID) {
        assert(target != me && isPrimary == (need == nil))
        let version = store.version(of: object)
        if let need, need != version || missing[object] != nil {
            return send(.cannotPush(object, need: need), to: target)
        }
        let key = PushKey(target: target, object: object)
        let size = host.size(of: object) ?? 0
        let (ranges, plan) = planPush(of: object, size: size, options)
        // An object is not written while the primary pulls it. An object that fits into one part needs no check: it is
        // not sent if it cannot be read.
        let push = OutgoingPush(
            version: version, size: size, sending: ranges, plan: plan, serial: nextSerial(), isLocked: !isPrimary,
            isChecked: isOnlyCopy && size > host.tuning.part)
        pushes[key] = push
        continuePush(key)
    }

    private func readChunk(_ key: PushKey, _ push: OutgoingPush, _ range: Range<UInt64>) {
        let number = reader.registerRead(PendingRead(purpose: .push(key, serial: push.serial)))
        host.read(key.object, offset: range.lowerBound, length: range.count, number: number, for: slot)
    }

    private func continuePush(_ key: PushKey) {
        guard var push = pushes[key] else { return }
        let limit = UInt64(host.tuning.part)
        if let range = push.takeNextRangeToVerify(limit: limit) {
            pushes[key] = push
            return readChunk(key, push, range)
        }
        backfiller.forgetReportedVersion(key.object, on: key.target)
        if push.isFirst, push.plan?.base?.snap == .head {
            backfiller.forgetReportedVersion(key.object.head, on: key.target)
        }
        if !push.isLocked {
            push.resize(to: host.size(of: key.object) ?? 0)
            if push.isNearEnd(limit: limit) {
                if !tryLockForPush(key, &push) { return }
            } else if push.isFirst, hasWithheldWrites(key) {
                return suspendPushForWrites(key, push)
            }
        }
        let range = push.takeNextRange(limit: limit)
        pushes[key] = push
        if let range { readChunk(key, push, range) } else { sendPart(key, data: .empty) }
    }

    /// True while the object's newest writes may still be withheld from the member. The push must wait for them. With
    /// the first part, the member records the pushed version as missing, so that version must be in its log. Otherwise,
    /// if only this disk had the version and then failed, the object would stay missing permanently.
    private func hasWithheldWrites(_ key: PushKey) -> Bool {
        scheduler.isBeingWritten(key.object) && members[key.target]?.withheld != nil
    }

    /// The push continues when the writes in progress on its object have finished.
    private func suspendPushForWrites(_ key: PushKey, _ push: OutgoingPush) {
        assert(scheduler.isBeingWritten(key.object))
        var push = push
        push.markAwaitingWrites()
        pushes[key] = push
        recoverer.beginLockWait(of: key.object)
    }

    /// Continues the pushes that waited for writes to the object.
    func resumePushes(of object: ObjectID) {
        let keys = pushes.keys.filter { $0.object == object }.sorted { $0.target < $1.target }
        for key in keys where pushes[key]?.stage == .awaitingWrites { continuePush(key) }
    }

    /// Once the writes in progress have finished, blocks writes to the object until the member has it. False when the
    /// object does not exist here, or the push has to wait.
    private func tryLockForPush(_ key: PushKey, _ push: inout OutgoingPush) -> Bool {
        assert(isPrimary && !push.isLocked)
        recoverer.lock(key.object)
        if scheduler.isBeingWritten(key.object) {
            suspendPushForWrites(key, push)
            return false
        }
        push.lock(at: store.version(of: key.object))
        if push.version == .zero {
            endPush(key)
            send(.push(ObjectPart(object: key.object, version: .zero, exists: false, size: 0)), to: key.target)
            return false
        }
        if push.isRewritten { host.occurred(.writtenWhileSent) }
        return true
    }

    func pushReadCompleted(_ key: PushKey, serial: UInt32, _ outcome: ReadOutcome) {
        guard let push = pushes[key], push.serial == serial else { return }
        switch outcome {
        case .data(let data):
            guard push.checked != nil else { return sendPart(key, data: data) }
            continuePush(key)
        case .failed: handleUnsendablePush(key, push)
        }
    }

    private func handleUnsendablePush(_ key: PushKey, _ push: OutgoingPush) {
        endPush(key)
        if isPrimary {
            recoverer.ownCopyFailed(key.object)
        } else {
            send(.cannotPush(key.object, need: push.version), to: key.target)
        }
    }

    /// The object's info, if the object's metadata matches it.
    private func verifiedInfo(of object: ObjectID, omap: UInt32) -> Bytes? {
        let attributes = host.attributes(of: object)
        guard let info = attributes.first(where: { $0.name == ObjectInfo.attribute })?.value,
            let known = try? ObjectInfo(decoding: info),
            known.digests(having: attributes) == MetadataDigests(attributes: MetadataDigest.of(attributes), omap: omap)
        else { return nil }
        return info
    }

    /// Splits a chunk that was read into data and holes. If a write has changed the holes since the read, its range is
    /// resent later.
    private func pieces(of object: ObjectID, for push: OutgoingPush, _ read: Bytes) -> [ObjectPart.Piece] {
        guard let start = push.reading.ranges.first?.lowerBound, let end = push.reading.ranges.last?.upperBound else {
            return []
        }
        let data = read.padded(to: Int(end - start))
        guard push.plan != nil else { return [.data(offset: start, data)] }
        let stored = RangeSet(host.extents(of: object, offset: start, length: end - start))
        let written = push.reading.intersection(stored).ranges.map { range -> ObjectPart.Piece in
            let isAll = range.count == data.count
            let bytes = isAll ? data : data[Int(range.lowerBound - start)..<Int(range.upperBound - start)]
            return bytes.isAllZero ? .zeros(range) : .data(offset: range.lowerBound, bytes)
        }
        // Holes come last. Otherwise they could free a unit that the data needs again.
        return written + push.reading.subtracting(stored).ranges.map { .hole($0) }
    }

    private func sendPart(_ key: PushKey, data: Bytes) {
        guard var push = pushes[key] else { return }
        var part = ObjectPart(object: key.object, version: push.version, exists: true, size: push.size)
        part.isFirst = push.isFirst
        if push.isFirst { part.plan = push.plan }
        part.pieces = pieces(of: key.object, for: push, data)
        let page = host.omap(of: key.object, after: push.omapAfter, prefix: .empty, limit: PGLimits.partEntries)
        part.omap = page.entries
        push.addOmap(page)
        part.isLast = push.isLocked && push.isFullyRead && !page.isCut
        if push.isFirst || (part.isLast && push.hasNewAttributes) {
            part.attributes = host.attributes(of: key.object).filter { $0.name != ObjectInfo.attribute }
        }
        if part.isLast {
            // A copy with wrong metadata must not spread.
            guard let info = verifiedInfo(of: key.object, omap: push.omapDigest) else {
                return handleUnsendablePush(key, push)
            }
            part.attributes.append(Attribute(ObjectInfo.attribute, info))
        }
        send(.push(part), to: key.target)
        guard !part.isLast else { return endPush(key) }
        push.recordPartSent(now: host.nowMilliseconds)
        pushes[key] = push
        if maySendNext(key, push) { continuePush(key) }
    }

    // MARK: Pacing

    /// True if clients wait for the object, as far as this member knows.
    private func isUrgent(_ key: PushKey, _ push: OutgoingPush) -> Bool {
        push.isLocked || (recovery.inProgress[key.object]?.isUrgent ?? true)
    }

    /// True if the next chunk need not wait for the ack of the previous one.
    private func maySendNext(_ key: PushKey, _ push: OutgoingPush) -> Bool {
        push.unacknowledgedChunks < (isUrgent(key, push) || host.areClientsIdle ? PGLimits.partsInFlight : 1)
    }

    /// Handles the ack of a chunk, and sends the next one. Pauses first if clients are busy and none of them waits for
    /// the object.
    func handlePartAck(_ key: PushKey) {
        // An ack from an earlier push of this object only makes this one continue a little early.
        guard pushes[key]?.recordPartAck() == true, let push = pushes[key], push.stage == .awaitingConfirmation else {
            return
        }
        let took = host.nowMilliseconds - push.sentAt
        if !isUrgent(key, push), host.pause(push.serial, after: .recovery, for: slot, took: took) {
            pushes[key]?.pause()
            paused[push.serial] = .push(key)
        } else if maySendNext(key, push) {
            continuePush(key)
        }
    }

    /// Acknowledges a stored chunk. Pauses first if clients are busy and none of them waits for the object.
    func acknowledgePart(_ object: ObjectID, to osd: OSDID) {
        if isPrimary, let work = recovery.inProgress[object], !work.isUrgent {
            let (number, took) = (nextSerial(), host.nowMilliseconds - work.partRequestedAt)
            if host.pause(number, after: .recovery, for: slot, took: took) {
                return paused[number] = .confirmation(object, to: osd)
            }
        }
        requestPart(of: object, from: osd)
    }

    /// Sends the ack of a chunk, which also requests the next one.
    private func requestPart(of object: ObjectID, from osd: OSDID) {
        recoverer.recordPartRequest(of: object)
        send(.partStored(object), to: osd)
    }

    func endPauses(of object: ObjectID) { paused.filter { $0.value.object == object }.keys.sorted().forEach(endPause) }

    /// Continues the transfer that waited for this pause, if there is one.
    func endPause(_ number: UInt32) {
        guard let work = paused.removeValue(forKey: number) else { return }
        switch work {
        case .push(let key):
            if pushes[key]?.serial == number { continuePush(key) }
        case .confirmation(let object, let osd):
            if recovery.inProgress[object]?.source == osd { requestPart(of: object, from: osd) }
        }
    }

    func checkInvariants() { assert(isPrimary ? isActivated || pushes.isEmpty : pushes.values.allSatisfy(\.isLocked)) }
}
