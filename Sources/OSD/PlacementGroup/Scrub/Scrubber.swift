import ClusterMap
import Protocol
import Storage
import Wire

/// Finds damaged copies, keeps the list of them, and decides how they are repaired.
///
/// A scrub compares the copies in storage order, a window of objects at a time. New writes to the window wait, and
/// earlier ones complete on every member. Then each member reports what it has. After a failed read, one object is
/// compared in the same way.
///
/// The PG must hold back writes to an object while `isBeingCompared` is true. The scrubber changes no object itself: it
/// asks `Recoverer` to replace bad copies. An object without a good copy stays listed.
final class Scrubber<Host: PGHost>: PGComponent<Host>, UsesKeeper, UsesCounter, ReadsPeering, UsesScheduler,
    UsesReplicator, ReadsRecovery, UsesRecoverer, UsesSalvager, UsesErasure
{
    private var scrub = Scrub()
    private let maps: ScrubMapReader<Host>
    private(set) var damage: KnownDamage
    /// The pauses between windows that have not ended.
    private var pauses: Set<UInt32> = []

    override init(_ context: PGContext<Host>) {
        maps = ScrubMapReader(context)
        damage = KnownDamage(of: context.id)
        super.init(context)
    }

    // MARK: Queries

    /// True while some objects are being compared.
    var isBlocking: Bool { scrub.isBlocking }
    /// True while a comparison waits until every member has committed a write.
    var awaitsCommits: Bool { scrub.awaitsCommits }
    var isComparingWindow: Bool { scrub.window?.hasStarted == true }
    var hasReadErrorChecks: Bool { !scrub.readErrorChecks.isEmpty }

    func isBeingCompared(_ object: ObjectID) -> Bool { scrub.isBeingCompared(object) }
    func hasReadErrorCheck(of object: ObjectID) -> Bool { scrub.readErrorChecks[object] != nil }
    func isUnreadable(_ object: ObjectID) -> Bool { scrub.isUnreadable(object) }

    /// The scrub's part of the PG's reported state.
    var state: PGStatistics.State {
        var state: PGStatistics.State = []
        if !damage.objects.isEmpty { state.insert(.inconsistent) }
        if !scrub.repairing.isEmpty { state.insert(.repair) }
        if scrub.stage == .comparing || scrub.stage == .pausing {
            state.insert(.scrubbing)
            if scrub.pass?.kind.isDeep == true { state.insert(.deep) }
        }
        return state
    }

    /// The progress in one line, for traces.
    var summary: String {
        "\(scrub.stage) \(scrub.pass.map { "\($0.kind) after \(String(describing: $0.cursor))" } ?? ""), "
            + "\(scrub.readErrorChecks.count) inspections, inconsistent \(damage.objects.keys.sorted())"
    }

    // MARK: Splits and merges

    /// Forgets any scrub, and begins with this list of damage.
    func reset(to damage: KnownDamage) { (scrub, self.damage) = (Scrub(), damage) }

    /// Forgets the damage of objects that a split has moved to other PGs.
    func split(keeping isOwn: (ObjectID) -> Bool) { damage.retainObjects(where: isOwn) }

    /// Combines the damage of merged PGs. Only a requested scrub is kept.
    func merge(_ parts: [KnownDamage]) {
        scrub.reset()
        damage.merge(parts)
    }

    // MARK: Scheduling

    /// Requests a scrub of the PG, which begins as soon as possible.
    func requestScrub(_ kind: Scrub.Kind) {
        scrub.requestScrub(kind)
        tick()
    }

    /// True while all members can be compared.
    private var mayScrub: Bool { phase == .active && !recovery.isWorking && isPrimary }

    /// Call this every second or so: begins a scrub that is due, or continues one that was interrupted.
    func tick() {
        scrub.clearUnreadable()
        stopWaitingForStrays()
        guard mayScrub, scrub.stage == .idle else { return }
        recheckDamageOfFormerMembers()
        if scrub.ordered == nil, let pass = scrub.pass {
            guard mayContinue(pass) else { return }
            host.occurred(.scrubResumed)
            scrub.resume()
        } else {
            guard let kind = scrub.ordered ?? dueScrub else { return }
            scrub.begin(kind, at: lastUpdate)
            erasure?.resetScrubProgress()
        }
        host.requestReservation(.scrubbing, for: slot)
    }

    /// A scheduled scrub pauses outside its hours and while its flag is set, and later continues where it was.
    func mayContinue(_ pass: Scrub.Pass) -> Bool {
        !pass.isScheduled
            || host.isTimeForScrubs && !host.flags.contains(pass.kind == .shallow ? .noScrub : .noDeepScrub)
    }

    /// How many of the PG's objects a scrub that is due has yet to compare.
    func backlog(of objects: UInt64) -> UInt64 {
        guard let pass = scrub.pass, scrub.stage != .idle else { return 0 }
        return counter.estimatedObjects(after: pass.cursor, of: objects)
    }

    /// The scrub that is due by the schedule. The interval depends on the PG's ID, so that not all PGs are due at once.
    private var dueScrub: Scrub.Kind? {
        guard recoverer.isClean else { return nil }
        let now = host.wallNanoseconds / 1_000_000_000
        if damage.record.last.seconds == 0 {
            keeper.commit(Transaction([damage.beginSchedule(at: now)]))
            sendDamageToMembers()
            return nil
        }
        guard host.isTimeForScrubs else { return nil }
        let (tuning, flags) = (host.tuning, host.flags)
        func isDue(_ stamp: ScrubRecord.Stamp, _ interval: UInt64) -> Bool {
            // A date in the future comes from a wrong clock, so the time of the last scrub is unknown.
            now < stamp.seconds || now >= stamp.seconds + interval + interval / 2 * UInt64(spread) / 1024
        }
        if !flags.contains(.noDeepScrub), isDue(damage.record.lastDeep, tuning.deepScrubInterval) { return .deep }
        return !flags.contains(.noScrub) && isDue(damage.record.last, tuning.scrubInterval) ? .shallow : nil
    }

    /// A value in 0...1023, derived from the PG's ID.
    private var spread: UInt32 {
        let name = Bytes.encoding(capacity: 16) { id.encode(into: &$0) }
        return Checksum.crc32c(name) >> 22
    }

    // MARK: Reservations

    /// The OSD has granted a reservation, for this PG's own scrub or for that of another primary.
    func scrubReservationGranted(_ kind: ReservationKind) {
        if kind == .scrubbing {
            guard mayScrub, scrub.stage == .waitingHere else {
                return host.releaseReservation(.scrubbing, for: slot)
            }
            reserveNextMember(after: nil)
        } else if case .replica = phase, let primary {
            send(.scrub(.reserved), to: primary)
        } else {
            host.releaseReservation(.beingScrubbed, for: slot)
        }
    }

    private func reserveNextMember(after last: OSDID?) {
        guard let next = others.sorted().first(where: { osd in last.map { osd > $0 } ?? true }) else {
            scrub.pause()
            return host.requestScrubStep(for: slot, isUrgent: true)
        }
        scrub.awaitReservation(next)
        send(.scrub(.reserve), to: next)
    }

    /// Ends all comparisons, because the interval ends.
    func cancel() {
        if scrub.stage != .idle, scrub.pass != nil { host.occurred(.scrubPreempted) }
        scrub.endInterval(isPrimary: isPrimary)
        maps.cancel()
        pauses.removeAll()
        host.releaseReservation(.scrubbing, for: slot)
        host.releaseReservation(.beingScrubbed, for: slot)
    }

    /// Pauses the scrub, because recovery takes precedence. Writes that waited for the scrub continue.
    func pauseScrub() {
        guard scrub.stage != .idle else { return }
        if scrub.pass != nil { host.occurred(.scrubPreempted) }
        let window = scrub.interrupt()
        releaseReservations()
        if let window { unblockWrites(window) }
    }

    /// Leaves clients their share of the time after a window. The reservations are kept during the pause, even after
    /// the last window. Otherwise PGs with few windows would hardly pause.
    private func pauseBetweenWindows(took: UInt64) {
        scrub.pause()
        let number = nextSerial()
        if host.pause(number, after: .scrub, for: slot, took: took) {
            pauses.insert(number)
        } else {
            host.requestScrubStep(for: slot, isUrgent: true)
        }
    }

    /// False if the pause is not the scrub's.
    func endPause(_ number: UInt32) -> Bool { pauses.remove(number) != nil }

    private func releaseReservations() {
        scrub.endReservations()
        host.releaseReservation(.scrubbing, for: slot)
        for osd in others { send(.scrub(.release), to: osd) }
    }

    // MARK: Messages

    func received(_ message: ScrubMessage, from osd: OSDID) {
        if osd == primary, case .examine(let serial, .object(let object), true) = message, phase == .stray {
            // A stray may have the only good copy.
            return maps.build(serial: serial, .object(object), isDeep: true, for: osd)
        }
        if osd == primary, case .readBlocks(let read) = message { return salvager.readBlocks(read, for: osd) }
        if osd == primary, case .replica = phase {
            switch message {
            case .reserve: host.requestReservation(.beingScrubbed, for: slot)
            case .release: host.releaseReservation(.beingScrubbed, for: slot)
            case .examine(let serial, let window, let isDeep):
                guard phase == .replica(activated: true) else { return }
                maps.build(serial: serial, window, isDeep: isDeep, for: osd)
            case .spoiled(let missingItem): keeper.markCorrupt(missingItem)
            case .state(let record, let inconsistent): handleScrubRecord(record, inconsistent, from: osd)
            case .reserved, .examined, .readBlocks, .blocks: break
            }
        } else if isPrimary {
            switch message {
            case .reserved: if scrub.stage == .reserving(osd) { reserveNextMember(after: osd) }
            case .examined(let serial, let entries, let through):
                receivedScrubMap(serial: serial, entries, through: through, by: osd)
            case .state(let record, let inconsistent):
                if others.contains(osd) { handleScrubRecord(record, inconsistent, from: osd) }
            case .blocks(let serial, let data): salvager.blocksRead(serial: serial, data, by: osd)
            case .reserve, .release, .examine, .spoiled, .readBlocks: break
            }
        }
    }

    /// The session to a member was reset: resends the outstanding messages.
    func resendScrubMessages(to osd: OSDID) {
        switch scrub.stage {
        case .idle, .waitingHere: send(.scrub(.release), to: osd)
        case .reserving(osd): send(.scrub(.reserve), to: osd)
        case .reserving, .pausing, .comparing: break
        }
        for comparison in [scrub.window].compactMap({ $0 })
            + scrub.readErrorChecks.values.sorted(by: { $0.serial < $1.serial })
        where comparison.awaiting.contains(osd) {
            send(.scrub(.examine(serial: comparison.serial, comparison.window, isDeep: comparison.isDeep)), to: osd)
        }
    }

    // MARK: Windows

    /// Runs a scrub step when the OSD has time: continues this member's scrub maps, or starts the next window.
    func resume() {
        maps.resume()
        if scrub.stage == .pausing { startNextWindow() }
    }

    private func startNextWindow() {
        guard mayScrub, let run = scrub.pass, mayContinue(run) else { return releaseReservations() }
        guard erasure?.scanShardsIfNeeded(for: run) ?? true else { return }
        let limit = host.tuning.scrubObjects
        var objects = host.objects(in: range, after: run.cursor, limit: limit)
        var isLast = objects.count < limit
        if run.kind.isDeep {
            let count = objects.count
            objects = store.deepScrubBatch(objects)
            if objects.count < count { isLast = false }
        }
        let window = ScrubWindow.range(after: run.cursor, through: isLast ? nil : objects.last?.last)
        scrub.openWindow(
            window, isDeep: run.kind.isDeep, version: replicator.newestWrite(to: window), now: host.nowMilliseconds)
        beginComparisons()
    }

    /// Begins the comparisons whose writes are on every member.
    func beginComparisons() {
        let begun = scrub.beginComparisons(committed: replicator.leastCommitted).map {
            ($0, Set(comparedOSDs(of: $0.window)))
        }
        for (one, osds) in begun { scrub.awaitScrubMaps(to: one, from: osds) }
        for (one, osds) in begun {
            for osd in osds.sorted() where osd != me {
                send(.scrub(.examine(serial: one.serial, one.window, isDeep: one.isDeep)), to: osd)
            }
            if osds.contains(me) { maps.build(serial: one.serial, one.window, isDeep: one.isDeep, for: me) }
        }
    }

    /// The OSDs whose copies of a window are compared.
    func comparedOSDs(of window: ScrubWindow) -> [OSDID] {
        guard case .object(let object) = window else { return members.map(\.osd) }
        let having = members.filter { $0.osd == me ? missing[object] == nil : $0.hasCurrentVersion(object) }
        let strays = peering.infos.filter { osd, info in
            !members.contains(osd) && host.isUp(osd) && !info.isEmpty && info.lastBackfill.covers(object)
        }
        return having.map(\.osd) + strays.keys
    }

    /// Handles a member's scrub map.
    func receivedScrubMap(serial: UInt32, _ entries: [ScrubEntry], through: ObjectID?, by osd: OSDID) {
        let own = entries.filter { range.contains($0.object) }
        switch scrub.addScrubMap(serial, own, through: through, from: osd) {
        case .window?: compareWindow()
        case .object(let object)?: finishReadErrorCheck(object)
        case nil: break
        }
    }

    /// Compares the window, once all members have sent their scrub maps.
    private func compareWindow() {
        guard let comparison = scrub.window, case .range(let after, let end) = comparison.window else {
            preconditionFailure("group \(id): no window is compared: \(scrub.stage)")
        }
        // An object's absence from a reply is meaningful only within the range that all replies cover.
        let reached = [comparison.through, end].compactMap { $0 }.min()
        let window = ScrubWindow.range(after: after, through: reached)
        var changed: [InconsistentObject] = []
        var unlisted: UInt32 = 0
        var gone = damage.objects.filter { window.contains($0.key) && !$0.value.isOfShards }.map(\.key)
        if !comparison.isDeep { gone.removeAll { isStillDamaged($0, comparison) } }
        for finding in findings(of: comparison, in: window) {
            gone.removeAll { $0 == finding.object }
            guard damage.objects[finding.object] != nil || damage.objects.count < ScrubLimits.inconsistent else {
                unlisted += 1
                continue
            }
            if damage.objects[finding.object] != finding { changed.append(finding) }
        }
        let run = scrub.closeWindow(through: reached, unlisted: unlisted)
        recordDamage(changed, forget: gone)
        // The whole window was blocked, even if the scrub maps cover only part of it.
        unblockWrites(.range(after: after, through: end))
        // The requests that continue may have ended this comparison.
        guard scrub.stage == .comparing else { return }
        pauseBetweenWindows(took: host.nowMilliseconds - comparison.since)
        if reached == nil { finishScrub(run) }
    }

    /// A shallow scrub cannot see the damage that a deep one found: it stays listed until the object is rewritten.
    private func isStillDamaged(_ object: ObjectID, _ comparison: Scrub.Comparison) -> Bool {
        guard let known = damage.objects[object], !known.allErrors.isDisjoint(with: .deep) else { return false }
        return comparison.entries.contains { $0.value[object]?.version == known.version }
    }

    /// The damage in a window, as far as all members have reported it.
    private func findings(of comparison: Scrub.Comparison, in window: ScrubWindow) -> [InconsistentObject] {
        var expectations: [ObjectID: ScrubVerdict.Expectation] = [:]
        for entry in log.entries where entry.kind != .error && window.contains(entry.object) {
            expectations[entry.object] = entry.kind == .delete ? .absent : .version(entry.version)
        }
        var objects = Set(expectations.keys)
        for entries in comparison.entries.values { objects.formUnion(entries.keys) }
        let osds = comparison.entries.keys.sorted { ($0 == me ? 0 : 1, $0) < ($1 == me ? 0 : 1, $1) }
        return objects.filter { window.contains($0) }.sorted().compactMap { object in
            ScrubVerdict(
                object: object, copies: osds.map { ($0, comparison.entries[$0]?[object]) },
                expectation: expectations[object] ?? .unlogged(tail: log.tail)
            ).finding
        }
    }

    /// Allows writes to the compared objects again, and resumes the waiting requests in order.
    private func unblockWrites(_ window: ScrubWindow) {
        scrub.unblockWritesIfIdle()
        scheduler.wakeRequests(in: window)
    }

    /// The whole PG is compared. Its reservations are released after the pause.
    private func finishScrub(_ run: Scrub.Pass) {
        let stamp = ScrubRecord.Stamp(version: run.version, seconds: host.wallNanoseconds / 1_000_000_000)
        scrub.finish()
        erasure?.resetScrubProgress()
        counter.startCountingObjects()
        let step = damage.recordScrub(stamp, isDeep: run.kind.isDeep, unlisted: run.unlisted, in: interval)
        keeper.commit(Transaction([step]))
        sendDamageToMembers()
        host.occurred(damage.objects.isEmpty ? .scrubbedClean : .scrubFoundDamage)
        if run.kind == .repair {
            repairInconsistentObjects(comparedSince: run.version, where: \.isRepairable)
        } else if run.isScheduled, host.repairsAutomatically, isWorthAutomaticRepair(run) {
            repairInconsistentObjects(comparedSince: run.version, where: \.isCertainDamage)
        }
        if run.kind == .repair || run.kind.isDeep && run.isScheduled && host.repairsAutomatically {
            salvager.searchListedCopies()
        }
    }

    /// A shallow scrub has not verified the data of the copy that would replace the others.
    private func isWorthAutomaticRepair(_ run: Scrub.Pass) -> Bool {
        run.kind.isDeep && damage.objects.values.contains(where: \.isCertainDamage)
    }

    // MARK: The list

    /// Durably adds findings to this member's list, and removes objects from it. The other members get the list at the
    /// end of a scrub.
    func recordDamage(_ findings: [InconsistentObject], forget gone: [ObjectID]) {
        guard !findings.isEmpty || !gone.isEmpty else { return }
        keeper.commit(Transaction(damage.updateFindings(findings, forget: gone)))
    }

    /// A damaged copy that has left the PG needs no repair. But its damage may have been copied to a new member, so
    /// this requests a deep scrub.
    private func recheckDamageOfFormerMembers() {
        guard !damage.objects.isEmpty, recoverer.isClean else { return }
        let bad = damage.objects.values.lazy.flatMap(\.shards).filter { !$0.errors.isEmpty }.map(\.osd)
        if bad.contains(where: { !acting.contains($0) && !shardHolders.contains($0) }) {
            scrub.requestDeepScrubOnce(in: interval)
        }
    }

    /// Sends the scrub record and the inconsistent objects to the members.
    func sendDamageToMembers() {
        for osd in others { sendDamage(to: osd) }
    }

    private func sendDamage(to osd: OSDID) {
        // Reads and merges can list more objects than a message holds.
        let listed = damage.objects.values.sorted { $0.object < $1.object }.prefix(ScrubLimits.inconsistent)
        send(.scrub(.state(damage.record, Array(listed))), to: osd)
    }

    /// Handles another member's scrub record, which may be newer or older than this member's.
    private func handleScrubRecord(_ record: ScrubRecord, _ inconsistent: [InconsistentObject], from osd: OSDID) {
        if record.serial < damage.record.serial { return sendDamage(to: osd) }
        guard record.serial > damage.record.serial, inconsistent.allSatisfy({ range.contains($0.object) }) else {
            return
        }
        keeper.commit(Transaction(damage.replaceRecord(record, inconsistent)))
    }

    // MARK: Repair

    /// Repairs the listed objects that have a good copy. If the log no longer reaches back to the start of the scrub,
    /// it cannot tell what was written to an object since the comparison. Then the object is compared again.
    private func repairInconsistentObjects(comparedSince begin: Version, where isChosen: (InconsistentObject) -> Bool) {
        for finding in damage.objects.values.sorted(by: { $0.object < $1.object }) where isChosen(finding) {
            if log.tail <= begin {
                repair(finding, afterDeepScrub: true)
            } else {
                repeatReadErrorCheck(finding.object)
            }
        }
        recoverer.continueRecovery()
    }

    /// Replaces bad copies with the good one, or removes them. Anything written since the finding is also in the good
    /// copy.
    private func repair(_ finding: InconsistentObject, afterDeepScrub: Bool) {
        let object = finding.object
        let bad = finding.shards.filter { !$0.errors.isEmpty }.map(\.osd)
        if finding.isUnexpected {
            // An object with this name has been created since.
            if let newest = log.entries.last(where: { $0.object == object && $0.kind != .error }),
                newest.kind != .delete
            {
                return
            }
            return recoverer.replaceCopies(bad, of: object, need: .zero, bad: [], afterDeepScrub: afterDeepScrub)
        }
        var need = finding.version ?? .zero
        if let newest = log.entries.last(where: { $0.object == object && $0.kind != .error }) {
            guard newest.kind != .delete else { return }
            need = newest.version
        }
        guard finding.good != nil, need != .zero else { return }
        recoverer.replaceCopies(bad, of: object, need: need, bad: Set(bad), afterDeepScrub: afterDeepScrub)
    }

    /// Clears a member's errors for an object, once it has a copy that was verified at its source.
    func copyReplaced(_ object: ObjectID, on osd: OSDID) {
        guard let finding = damage.recordReplacedCopy(object, on: osd) else { return }
        guard !finding.hasErrors else { return recordDamage([finding], forget: []) }
        scrub.endRepair(of: object)
        recordDamage([], forget: [object])
        if scrub.repairing.isEmpty { sendDamageToMembers() }
    }

    // MARK: Reads that fail

    /// A read of a copy failed, so the members' copies are compared. The read is repeated when this copy is good, or
    /// known to be beyond repair. False when the copies have already been compared.
    func beginReadErrorCheck(_ object: ObjectID) -> Bool {
        guard isActivated, !scrub.isUnreadable(object) else { return false }
        guard scrub.readErrorChecks[object] == nil else { return true }
        scrub.beginReadErrorCheck(
            object, version: replicator.newestWrite(to: .object(object)), now: host.nowMilliseconds)
        beginComparisons()
        return true
    }

    /// Compares the copies, even if they were compared a moment ago.
    func repeatReadErrorCheck(_ object: ObjectID) {
        scrub.clearUnreadable(of: object)
        _ = beginReadErrorCheck(object)
    }

    /// Stops waiting for strays that do not reply.
    private func stopWaitingForStrays() {
        for (object, comparison) in scrub.readErrorChecks.sorted(by: { $0.key < $1.key }) where comparison.hasStarted {
            guard comparison.isOverdue else {
                scrub.setOverdue(object)
                continue
            }
            let left = comparison.awaiting.filter { osd in members.contains(osd) }
            scrub.awaitOnly(left, for: object)
            if left.isEmpty { finishReadErrorCheck(object) }
        }
    }

    /// The finding without bad strays, because they are never repaired. A good stray is kept.
    private func withoutBadStrays(_ finding: InconsistentObject?) -> InconsistentObject? {
        guard var finding else { return nil }
        finding.shards.removeAll { shard in
            shard.osd != finding.good && !members.contains(shard.osd)
        }
        return finding.hasErrors ? finding : nil
    }

    /// True when all members that were asked report that there is no such object, and nothing suggests that there
    /// should be one. A stray's copy may be from before the object was removed.
    private func isGone(_ object: ObjectID, _ comparison: Scrub.Comparison) -> Bool {
        let replies = members.compactMap { comparison.entries[$0.osd] }
        // An object that members lack is not gone: a stray may have the only copy.
        return !replies.isEmpty && replies.allSatisfy(\.isEmpty) && !recoverer.isMissingOnAnyMember(object)
            && !log.entries.contains { $0.object == object && $0.kind != .error }
    }

    private func finding(of object: ObjectID, in comparison: Scrub.Comparison) -> InconsistentObject? {
        isGone(object, comparison) ? nil : findings(of: comparison, in: comparison.window).first
    }

    /// Compares the copies of an object whose read failed, once all members have reported them.
    private func finishReadErrorCheck(_ object: ObjectID) {
        guard let comparison = scrub.readErrorChecks[object], !salvager.isSearchingCopies(of: object) else { return }
        if !salvager.beginCopySearch(for: finding(of: object, in: comparison), of: object) {
            concludeReadErrorCheck(object)
        }
    }

    /// Acts on the result of the comparison, and lets requests continue.
    func concludeReadErrorCheck(_ object: ObjectID) {
        guard let comparison = scrub.endReadErrorCheck(of: object) else { return }
        let (finding, wasListed) = (
            withoutBadStrays(finding(of: object, in: comparison)), damage.objects[object] != nil
        )
        if let finding {
            recordDamage([finding], forget: [])
            host.occurred(finding.isRepairable ? .readRepaired : .nothingToRepairFrom)
        }
        if finding == nil, damage.objects[object]?.isOfShards == false, !scrub.repairing.contains(object) {
            // The object has been rewritten since it was listed.
            recordDamage([], forget: [object])
        }
        if let finding, finding.isRepairable {
            scrub.clearUnreadable(of: object)
            repair(finding, afterDeepScrub: wasListed)
        } else {
            recoverer.retryPush(of: object, isReadable: finding == nil)
        }
        unblockWrites(comparison.window)
        beginComparisons()
        recoverer.continueRecovery()
    }

    /// Removes objects that were given up from the list of inconsistent objects.
    func forgetFindings(of objects: some Collection<ObjectID>) {
        for object in objects {
            scrub.endRepair(of: object)
            scrub.clearUnreadable(of: object)
        }
        let listed = objects.filter { damage.objects[$0] != nil }
        guard !listed.isEmpty else { return }
        recordDamage([], forget: listed)
        sendDamageToMembers()
    }

    /// Discards the result of a comparison, because this copy has changed, and compares the copies again.
    func restartReadErrorCheck(_ object: ObjectID) {
        _ = scrub.endReadErrorCheck(of: object)
        repeatReadErrorCheck(object)
    }

    // MARK: Events

    /// A client has read the object. If an earlier comparison found no damage, the next failed read begins a new one.
    func readSucceeded(of object: ObjectID) {
        if scrub.isUnreadable(object), damage.objects[object] == nil { scrub.clearUnreadable(of: object) }
    }

    /// The store has read data for the scrub map with this number.
    func readCompleted(_ number: UInt32, _ outcome: ReadOutcome) { maps.readCompleted(number, outcome) }

    /// Recovery begins to replace the object's bad copies.
    func beginRepair(of object: ObjectID) { scrub.markRepairing(object) }

    /// Recovery has finished with the object. If the object was removed meanwhile, its damage is gone too.
    func endRepair(of object: ObjectID) {
        guard scrub.repairing.contains(object) else { return }
        scrub.endRepair(of: object)
        if host.size(of: object) == nil { recordDamage([], forget: [object]) }
        if scrub.repairing.isEmpty { sendDamageToMembers() }
    }

    /// Continues a scrub that waited for the shards to be scanned.
    func shardScanEnded() {
        if scrub.stage == .pausing { host.requestScrubStep(for: slot, isUrgent: true) }
    }

    func checkInvariants() {
        scrub.checkInvariants()
        assert(scrub.stage == .idle || mayScrub)
        assert(!hasReadErrorChecks || isPrimary)
    }
}
