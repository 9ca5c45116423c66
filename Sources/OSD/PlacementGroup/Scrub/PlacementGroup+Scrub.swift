import Protocol
import Storage
import Wire

/// Compares the copies, a window of objects at a time, in storage order. New writes to the window wait, and earlier
/// ones are completed on every member. Then each member reports what it has, and the next window follows.
extension PlacementGroup {
    // MARK: Scheduling

    /// Requests a scrub of the PG, which begins as soon as possible.
    func requestScrub(_ kind: Scrub.Kind) {
        scrub.order(kind)
        scrubTick()
    }

    /// True while all members can be compared.
    private var mayScrub: Bool { phase == .active && !recovery.isWorking && isPrimary }

    /// Call this every second or so: begins a scrub that is due, or continues one that was interrupted.
    func scrubTick() {
        scrub.retryReads()
        stopWaitingForStrays()
        guard mayScrub, scrub.stage == .idle else { return }
        recheckDamageOfFormerMembers()
        if scrub.ordered == nil, let pass = scrub.pass {
            guard mayContinue(pass) else { return }
            host.occurred(.scrubResumed)
            scrub.resume()
        } else {
            guard let kind = scrub.ordered ?? dueScrub else { return }
            scrub.begin(kind, at: info.lastUpdate)
            audit.endScrub()
        }
        host.requestReservation(.scrubbing, for: slot)
    }

    /// A scheduled scrub pauses outside its hours and while its flag is set, and later continues where it was.
    func mayContinue(_ pass: Scrub.Pass) -> Bool {
        !pass.isScheduled
            || host.isTimeForScrubs && !host.flags.contains(pass.kind == .shallow ? .noScrub : .noDeepScrub)
    }

    /// The scrub that is due by the schedule. The interval depends on the PG's ID, so that not all PGs are due at once.
    private var dueScrub: Scrub.Kind? {
        guard isClean else { return nil }
        let now = host.wallNanoseconds / 1_000_000_000
        if damage.record.last.seconds == 0 {
            commit(Transaction([damage.beginSchedule(at: now)]), .note)
            shareDamage()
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
            reserve(after: nil)
        } else if case .replica = phase, let primary {
            send(.scrub(.reserved), to: primary)
        } else {
            host.releaseReservation(.beingScrubbed, for: slot)
        }
    }

    private func reserve(after last: OSDID?) {
        guard let next = others.sorted().first(where: { osd in last.map { osd > $0 } ?? true }) else {
            scrub.pause()
            return host.requestScrubStep(for: slot, isUrgent: true)
        }
        scrub.reserve(next)
        send(.scrub(.reserve), to: next)
    }

    /// Ends all comparisons, because the interval ends.
    func cancelScrub() {
        if scrub.stage != .idle, scrub.pass != nil { host.occurred(.scrubPreempted) }
        scrub.endInterval(isPrimary: isPrimary)
        (scrubMaps, salvage) = (ScrubMapBuilder(), Salvage())
        host.releaseReservation(.scrubbing, for: slot)
        host.releaseReservation(.beingScrubbed, for: slot)
    }

    /// Members must recover objects, which takes precedence. Writes that waited continue.
    func pauseScrub() {
        guard scrub.stage != .idle else { return }
        if scrub.pass != nil { host.occurred(.scrubPreempted) }
        let window = scrub.interrupt()
        releaseReservations()
        if let window { unblock(window) }
    }

    /// Leaves clients their share of the time after a window. The reservations are kept during the pause, even after
    /// the last window. Otherwise PGs with few windows would hardly pause.
    private func pauseBetweenWindows(took: UInt64) {
        scrub.pause()
        nextRead &+= 1
        if host.pause(nextRead, after: .scrub, for: slot, took: took) {
            transfers.pause(.scrub, nextRead)
        } else {
            host.requestScrubStep(for: slot, isUrgent: true)
        }
    }

    private func releaseReservations() {
        scrub.endReservations()
        host.releaseReservation(.scrubbing, for: slot)
        for osd in others { send(.scrub(.release), to: osd) }
    }

    // MARK: Messages

    func receivedScrub(_ message: ScrubMessage, from osd: OSDID) {
        if osd == primary, case .examine(let serial, .object(let object), true) = message, phase == .stray {
            // A stray may have the only good copy.
            return examine(serial: serial, .object(object), isDeep: true, for: osd)
        }
        if osd == primary, case .readBlocks(let read) = message { return readBlocks(read, for: osd) }
        if osd == primary, case .replica = phase {
            switch message {
            case .reserve: host.requestReservation(.beingScrubbed, for: slot)
            case .release: host.releaseReservation(.beingScrubbed, for: slot)
            case .examine(let serial, let window, let isDeep):
                guard phase == .replica(activated: true) else { return }
                examine(serial: serial, window, isDeep: isDeep, for: osd)
            case .spoiled(let lacking): markCorrupt(lacking)
            case .state(let record, let inconsistent): receivedDamage(record, inconsistent, from: osd)
            case .reserved, .examined, .readBlocks, .blocks: break
            }
        } else if isPrimary {
            switch message {
            case .reserved: if scrub.stage == .reserving(osd) { reserve(after: osd) }
            case .examined(let serial, let entries, let through):
                examined(serial: serial, entries, through: through, by: osd)
            case .state(let record, let inconsistent):
                if others.contains(osd) { receivedDamage(record, inconsistent, from: osd) }
            case .blocks(let serial, let data): blocksRead(serial: serial, data, by: osd)
            case .reserve, .release, .examine, .spoiled, .readBlocks: break
            }
        }
    }

    /// The session to a member was reset: resends the outstanding messages.
    func repeatScrub(to osd: OSDID) {
        switch scrub.stage {
        case .idle, .waitingHere: send(.scrub(.release), to: osd)
        case .reserving(osd): send(.scrub(.reserve), to: osd)
        case .reserving, .pausing, .comparing: break
        }
        for examination in [scrub.window].compactMap({ $0 })
            + scrub.readErrorChecks.values.sorted(by: { $0.serial < $1.serial })
        where examination.awaiting.contains(osd) {
            send(.scrub(.examine(serial: examination.serial, examination.window, isDeep: examination.isDeep)), to: osd)
        }
    }

    // MARK: Windows

    /// Runs a scrub step when the OSD has time: continues this member's scrub maps, or starts the next window.
    public func scrubMayResume() {
        continueCounting()
        continueScrubMaps()
        if scrub.stage == .pausing { nextWindow() }
    }

    private func nextWindow() {
        guard mayScrub, let run = scrub.pass, mayContinue(run) else { return releaseReservations() }
        guard !isErasureCoded || isAudited(for: run) else { return }
        let limit = host.tuning.scrubObjects
        var objects = host.objects(in: range, after: run.cursor, limit: limit)
        var isLast = objects.count < limit
        if run.kind.isDeep {
            let count = objects.count
            objects = deepScrubBatch(objects)
            if objects.count < count { isLast = false }
        }
        let window = ScrubWindow.range(after: run.cursor, through: isLast ? nil : objects.last?.last)
        scrub.openWindow(
            window, isDeep: run.kind.isDeep, version: newestWrite(to: window), now: host.nowMilliseconds)
        beginComparisons()
    }

    /// The first of `objects`, as many as a deep scrub reads in one window while writes to them wait.
    func deepScrubBatch(_ objects: [ObjectID]) -> [ObjectID] {
        var bytes: UInt64 = 0
        let fitting = objects.prefix { object in
            bytes += host.size(of: object) ?? 0
            return bytes <= ScrubLimits.bytes
        }
        return Array(objects.prefix(max(1, fitting.count)))
    }

    /// The newest write in progress to the window.
    func newestWrite(to window: ScrubWindow) -> Version {
        writes.last { window.touches($0.object) }?.version ?? .zero
    }

    /// Begins the examinations whose writes are on every member.
    func beginComparisons() {
        let begun = scrub.beginComparisons(committed: leastCommitted).map { ($0, Set(witnesses(of: $0.window))) }
        for (one, osds) in begun { scrub.awaitScrubMaps(to: one, from: osds) }
        for (one, osds) in begun {
            for osd in osds.sorted() where osd != me {
                send(.scrub(.examine(serial: one.serial, one.window, isDeep: one.isDeep)), to: osd)
            }
            if osds.contains(me) { examine(serial: one.serial, one.window, isDeep: one.isDeep, for: me) }
        }
    }

    /// The OSDs whose copies of a window are compared.
    func witnesses(of window: ScrubWindow) -> [OSDID] {
        guard case .object(let object) = window else { return members.map(\.osd) }
        let having = members.filter { member in
            member.osd == me
                ? missing[object] == nil
                : member.has(object)
        }
        let strays = peering.infos.filter { osd, info in
            !members.contains(osd) && host.isUp(osd) && !info.isEmpty
                && info.lastBackfill.covers(object)
        }
        return having.map(\.osd) + strays.keys
    }

    /// Handles a member's scrub map.
    func examined(serial: UInt32, _ entries: [ScrubEntry], through: ObjectID?, by osd: OSDID) {
        let own = entries.filter { range.contains($0.object) }
        switch scrub.answer(serial, own, through: through, from: osd) {
        case .window?: windowExamined()
        case .object(let object)?: finishReadErrorCheck(object)
        case nil: break
        }
    }

    /// Compares the window, once all members have sent their scrub maps.
    private func windowExamined() {
        guard let examination = scrub.window, case .range(let after, let end) = examination.window else {
            preconditionFailure("group \(id): no window is compared: \(scrub.stage)")
        }
        // An object's absence from a reply is meaningful only within the range that all replies cover.
        let reached = [examination.through, end].compactMap { $0 }.min()
        let window = ScrubWindow.range(after: after, through: reached)
        var changed: [InconsistentObject] = []
        var unlisted: UInt32 = 0
        var gone = damage.objects.filter { window.contains($0.key) && !$0.value.isOfShards }.map(\.key)
        if !examination.isDeep { gone.removeAll { isStillDamaged($0, examination) } }
        for finding in findings(of: examination, in: window) {
            gone.removeAll { $0 == finding.object }
            guard damage.objects[finding.object] != nil || damage.objects.count < ScrubLimits.inconsistent else {
                unlisted += 1
                continue
            }
            if damage.objects[finding.object] != finding { changed.append(finding) }
        }
        let run = scrub.closeWindow(through: reached, unlisted: unlisted)
        noteDamage(changed, forget: gone)
        // The whole window was blocked, even if the scrub maps cover only part of it.
        unblock(.range(after: after, through: end))
        // The requests that continue may have ended this comparison.
        guard scrub.stage == .comparing else { return }
        pauseBetweenWindows(took: host.nowMilliseconds - examination.since)
        if reached == nil { scrubDone(run) }
    }

    /// A shallow scrub cannot see the damage that a deep one found: it stays listed until the object is rewritten.
    private func isStillDamaged(_ object: ObjectID, _ examination: Scrub.Comparison) -> Bool {
        guard let known = damage.objects[object], !known.allErrors.isDisjoint(with: .deep) else { return false }
        return examination.entries.contains { $0.value[object]?.version == known.version }
    }

    /// The damage in a window, as far as all members have reported it.
    func findings(of examination: Scrub.Comparison, in window: ScrubWindow) -> [InconsistentObject] {
        var expectations: [ObjectID: ScrubVerdict.Expectation] = [:]
        for entry in log.entries where entry.kind != .error && window.contains(entry.object) {
            expectations[entry.object] = entry.kind == .delete ? .absent : .version(entry.version)
        }
        var objects = Set(expectations.keys)
        for entries in examination.entries.values { objects.formUnion(entries.keys) }
        let osds = examination.entries.keys.sorted { ($0 == me ? 0 : 1, $0) < ($1 == me ? 0 : 1, $1) }
        return objects.filter { window.contains($0) }.sorted().compactMap { object in
            ScrubVerdict(
                object: object, copies: osds.map { ($0, examination.entries[$0]?[object]) },
                expectation: expectations[object] ?? .unlogged(tail: log.tail)
            ).finding
        }
    }

    /// Allows writes to the compared objects again, and resumes the waiting requests in order.
    func unblock(_ window: ScrubWindow) {
        scrub.unblock()
        for object in requests.objects(touching: window) { wake(object) }
        continueTrimming()
    }

    /// The whole PG is compared. Its reservations are released after the pause.
    private func scrubDone(_ run: Scrub.Pass) {
        let stamp = ScrubRecord.Stamp(version: run.version, seconds: host.wallNanoseconds / 1_000_000_000)
        scrub.finish()
        audit.endScrub()
        startCounting()
        let step = damage.scrubbed(stamp, isDeep: run.kind.isDeep, unlisted: run.unlisted, in: interval)
        commit(Transaction([step]), .note)
        shareDamage()
        host.occurred(damage.objects.isEmpty ? .scrubbedClean : .scrubFoundDamage)
        if run.kind == .repair {
            repairListed(comparedSince: run.version, where: \.isRepairable)
        } else if run.isScheduled, host.repairsAutomatically, isWorthAutomaticRepair(run) {
            repairListed(comparedSince: run.version, where: \.isCertainDamage)
        }
        if run.kind == .repair || run.kind.isDeep && run.isScheduled && host.repairsAutomatically {
            searchListedCopies()
        }
    }

    /// A shallow scrub has not verified the data of the copy that would replace the others.
    private func isWorthAutomaticRepair(_ run: Scrub.Pass) -> Bool {
        run.kind.isDeep && damage.objects.values.contains(where: \.isCertainDamage)
    }
}
