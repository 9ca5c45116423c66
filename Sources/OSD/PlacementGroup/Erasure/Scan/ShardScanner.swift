import ClusterMap
import Protocol
import Storage
import Wire

/// Finds shards that are missing, misplaced, bad or orphaned, and schedules their rebuild or removal.
///
/// A pass runs after each activation and before each scrub, while the PG serves clients. It handles one window of
/// objects at a time: it lists their shards on all possible holders, and queues a job for each base that needs work.
/// Jobs are throttled like recovery, by the same slots, flags and pauses. A bad shard is reported as damage to each
/// object version that refers to its base.
final class ShardScanner<Host: PGHost>: ErasurePart<Host>, UsesCounter, UsesPeerer, ReadsRecovery, UsesRecoverer,
    UsesResolver, UsesScrubber, UsesSalvager
{
    private var scan = ShardScan()

    /// True if every shard holder that is up is known to have all its shards.
    var isComplete: Bool { scan.isComplete }

    // MARK: Scheduling

    // See `ShardScan` for how each of these calls schedules the next pass.
    func requestPass() { scan.requestPass() }
    func requestPassIfIdle() { scan.requestPassIfIdle() }
    func retrySoon() { scan.retrySoon() }
    func recordOrphans() { scan.recordOrphans() }
    func markIncomplete() { scan.markIncomplete() }
    func expeditePass() { scan.expeditePass() }
    func endScrub() { scan.endScrub() }

    func cancel() {
        for _ in 0..<scan.running.count { host.endRecovery() }
        scan = ShardScan()
    }

    // MARK: Passes

    /// The objects after `after`, up to and including `last`; nil for either end of the PG.
    private struct Window {
        var after: ObjectID?
        var last: ObjectID?
        /// The OSDs that have listed their shards.
        var responders: Set<OSDID> = []

        func contains(_ object: ObjectID) -> Bool {
            after.map { object.head > $0 } ?? true && last.map { object.head <= $0 } ?? true
        }

        mutating func end(at object: ObjectID?) { last = [last, object?.head].compactMap { $0 }.min() }
    }

    func beginPass(for scrub: Scrub.Pass? = nil) {
        scan.beginPass(for: scrub)
        listShardsInNextWindow()
    }

    func tick() {
        // Orphaned shards are normally dropped after recovery. If recovery is waiting for space, try to drop them now.
        if scan.hasOrphans, recoverer.isTooFull { scan.requestPassIfIdle() }
        if scan.tick() { beginPass() }
        continueShardJobs()
    }

    /// Returns true if the shards were already checked for this scrub. Otherwise starts a pass, unless one is running.
    /// The scrub resumes when the pass ends.
    func scanIfNeeded(for pass: Scrub.Pass) -> Bool {
        if let kind = scan.scrubbed, kind >= pass.kind { return true }
        if scan.pass == nil { beginPass(for: pass) }
        return false
    }

    private func listShardsInNextWindow() {
        let (locations, after, limit) = (
            parts.client.possibleHolders, scan.pass?.cursor, min(host.tuning.scan, PGLimits.scan)
        )
        // New bases lack no shards, because a layout refers to a base only after the shard holders have stored it.
        let isNew = parts.bases.newBaseFilter()
        if parts.bases.hasIncompleteBases { scan.markIncomplete() }
        parts.client.send(locations.map { ($0, .list(after: after, limit: Int(limit))) }) { [unowned self] replies in
            var window = Window(after: after)
            var listed: [(osd: OSDID, shard: ShardID)] = []
            for (osd, reply) in zip(locations, replies) {
                guard case .listed(let shards, let hasMore)? = reply else { continue }
                window.responders.insert(osd)
                if hasMore { window.end(at: shards.last?.object) }
                listed += shards.filter { range.contains($0.object) }.map { (osd, $0) }
            }
            var versions = host.objects(in: range, after: after?.last, limit: Int(limit))
            if versions.count == limit, let last = versions.last {
                window.end(at: last)
                versions = versions.filter { !$0.isSameObject(as: last) } + host.versions(of: last.head, in: range)
            }
            compareShardsWithLayouts(
                versions.filter(window.contains), listed.filter { window.contains($0.shard.object) }, in: window,
                isNew: isNew)
        }
    }

    private func compareShardsWithLayouts(
        _ versions: [ObjectID], _ listed: [(osd: OSDID, shard: ShardID)], in window: Window,
        isNew: @escaping (BaseID) -> Bool
    ) {
        // The local layouts of missing objects are out of date, so their shards need a later pass.
        if missing.keys.contains(where: window.contains) { scan.markIncomplete() }
        var named: Set<BaseKey> = []
        var foldable: [ObjectID] = []
        for version in versions where missing[version] == nil {
            guard let layout = try? ObjectLayout(attribute: { host.attribute($0, of: version) }) else { continue }
            if let base = layout.summary.base { named.insert(BaseKey(base, of: version)) }
            if layout.summary.overlayBlocks > 0 || !layout.staleChunks.isEmpty { foldable.append(version) }
        }
        scan.forgetUnfound { version, base in window.contains(version) && !named.contains(BaseKey(base, of: version)) }
        forgetShardDamage { window.contains($0) && store.layoutSummary(of: $0)?.base == nil }
        parts.bases.dropPartial(listed.filter { scan.running[BaseKey(of: $0.shard)] == nil })
        let whole = listed.filter { !$0.shard.isPartial && !isNew($0.shard.base) }
        let byBase = Dictionary(grouping: whole) { BaseKey(of: $0.shard) }
        var jobs = named.sorted().compactMap { base in
            let job = ShardScan.Job(
                head: base.head, base: base.number, isNew: isNew, isPartOfPass: true, responders: window.responders)
            return isNew(base.number) ? dataCheck(job) : makeJobIfNeeded(job, found: byBase[base] ?? [])
        }
        var orphans = Dictionary(grouping: whole.filter { !named.contains(BaseKey(of: $0.shard)) }, by: \.shard.object)
        // Offer an object's outdated shards as rebuild sources for its oldest incomplete base. That base is the most
        // similar to them.
        for index in jobs.indices where jobs[index].backlog.missing > 0 {
            jobs[index].outdated = orphans.removeValue(forKey: jobs[index].head) ?? []
        }
        parts.bases.dropOrphans(orphans.sorted { $0.key < $1.key }.flatMap(\.value)) { [unowned self, jobs] in
            scan.add(jobs) { [unowned self] in foldSequentially(foldable[...]) { [unowned self] in endWindow(window) } }
            continueShardJobs()
        }
    }

    /// The job that checks or rebuilds the base; nil if it needs none.
    private func makeJobIfNeeded(_ job: ShardScan.Job, found: [(osd: OSDID, shard: ShardID)]) -> ShardScan.Job? {
        var job = job
        let found = found.filter { $0.shard.position < shardHolders.count }
        job.misplaced = found.filter { shardHolders[$0.shard.position] != $0.osd }
        let inPlace = Set(found.filter { shardHolders[$0.shard.position] == $0.osd }.map(\.shard.position))
        let available = Set(found.map(\.shard.position))
        for position in shardHolders.indices where shardHolders[position] != .none && !inPlace.contains(position) {
            if available.contains(position) { job.backlog.misplaced += 1 } else { job.backlog.missing += 1 }
        }
        job.isUnavailable = available.count < parts.scheme.dataShards
        if let check = dataCheck(job) { return check }
        guard !job.isUnavailable, job.backlog.missing + job.backlog.misplaced == 0 else { return job }
        scan.forgetUnfound(job.key)
        parts.bases.dropMisplaced(job.misplaced, inPlace: inPlace)
        return nil
    }

    /// The job as a part of a deep scrub; nil if no scrub has yet to read its base.
    private func dataCheck(_ job: ShardScan.Job) -> ShardScan.Job? {
        guard let scrub = scan.pass?.scrub, scrub.kind.isDeep, !scrub.isScheduled || !scan.verified.contains(job.key)
        else { return nil }
        var job = job
        job.readsData = true
        job.replacesBadShards = scrub.kind == .repair || scrub.isScheduled && host.repairsAutomatically
        return job
    }

    /// During a manual scrub, folds these versions one after another. Otherwise only registers them as fold candidates.
    private func foldSequentially(_ versions: ArraySlice<ObjectID>, then completion: @escaping () -> Void) {
        guard scan.pass?.scrub?.isScheduled == false, let version = versions.first else {
            let (now, wall) = (host.nowMilliseconds, host.wallNanoseconds)
            for version in versions {
                let idle = (wall - min(wall, store.objectInfo(of: version).modified)) / 1_000_000
                parts.folds.addCandidate(version, writtenAt: now - min(now, idle))
            }
            return completion()
        }
        // A large object needs several folds. Limit their number, because clients may keep refilling the overlay.
        let count = Int(store.size(of: version) ?? 0) / host.tuning.erasure.foldSize + 1
        fold(version, times: count) { [unowned self] in foldSequentially(versions.dropFirst(), then: completion) }
    }

    private func fold(_ version: ObjectID, times: Int, then completion: @escaping () -> Void) {
        parts.folds.startFoldIfWorthwhile(version, on: .atRest) { [unowned self] isDone in
            isDone && times > 1 ? fold(version, times: times - 1, then: completion) : completion()
        }
    }

    private func endWindow(_ window: Window) {
        if let last = window.last {
            scan.advance(to: last)
            return listShardsInNextWindow()
        }
        scan.endPass()
        host.reportSoon()
        if scan.isComplete {
            parts.client.clearAwaitingSpace()
            if acting != up, !recovery.isWorking { peerer.rechooseActingSet() }
        } else if parts.client.isAwaitingSpace(me) {
            // This OSD has no space for its shards. As a replica it can refuse overlays, but as the primary it cannot.
            peerer.handOverPrimaryRole()
        }
        if recoverer.isClean { peerer.becomeClean() }
        scrubber.shardScanEnded()
    }

    // MARK: Jobs

    /// Queues an urgent repair of the base, because one of its shards is missing or unreadable.
    func repairShards(of base: BaseID, _ head: ObjectID, readsData: Bool) {
        queueRepair(of: base, head, readsData: readsData)
        // The OSD may lack the older bases too. Rebuild those first, so that newer shards can share their chunks.
        let older = readsData ? [] : referencedBases(of: head).filter { $0 < base }
        for base in older.reversed() { queueRepair(of: base, head, readsData: false) }
        continueShardJobs()
    }

    private func queueRepair(of base: BaseID, _ head: ObjectID, readsData: Bool) {
        let isNew = parts.bases.newBaseFilter()
        scan.addUrgentJob(ShardScan.Job(head: head, base: base, readsData: readsData, isNew: isNew))
    }

    /// Checks the bases that may have inherited chunks from the job's base before it was verified or repaired.
    private func checkSuccessors(of job: ShardScan.Job) {
        parts.bases.markPendingAsSuspect(of: job.head)
        for base in referencedBases(of: job.head).reversed() where base > job.base && job.isNew(base) {
            queueRepair(of: base, job.head, readsData: true)
        }
    }

    /// The bases that the object's local head and clones refer to, oldest first. While the head is missing, its list of
    /// clones is outdated, so the store is scanned instead.
    func referencedBases(of head: ObjectID) -> [BaseID] {
        let versions = missing[head] == nil ? store.listedVersions(of: head) : host.versions(of: head, in: range)
        return Set(versions.compactMap { store.layoutSummary(of: $0)?.base }).sorted()
    }

    func continueShardJobs() {
        guard isActivated, scan.enterDispatchLoop() else { return }
        if let scrub = scan.pass?.scrub, !scrubber.mayContinue(scrub) { scan.detachFromScrub() }
        while let job = scan.next {
            if isBlockedByFlags(job) {
                scan.skipNextJob()
            } else if host.beginRecovery(for: slot, as: .recovery) {
                scan.beginNextJob()
                checkShards(job)
            } else {
                break
            }
        }
        scan.leaveDispatchLoop()?()
    }

    private func isBlockedByFlags(_ job: ShardScan.Job) -> Bool {
        // A job with too few shards rebuilds nothing, so the flags do not apply. It only reports its base as unfound.
        if job.isUnavailable { return false }
        let flags = host.flags
        if job.backlog.missing > 0 { return flags.contains(.noRecover) }
        return job.backlog.misplaced > 0 && !flags.isDisjoint(with: [.noRecover, .noBackfill, .noRebalance])
    }

    // MARK: One base

    private func checkShards(_ job: ShardScan.Job) {
        let own = shardHolders.enumerated().filter { $1 != .none }.map {
            (osd: $1, shard: ShardID(job.head, job.base, position: $0))
        }
        let (shards, start) = (own + job.misplaced, host.nowMilliseconds)
        parts.client.send(shards.map { ($0.osd, .check($0.shard, readsData: job.readsData)) }) {
            [unowned self] replies in
            var job = job
            for (target, reply) in zip(shards, replies) where reply == nil { job.responders.remove(target.osd) }
            let table = Self.mostCommonChecksums(in: replies)
            var locations = [OSDID](repeating: .none, count: shardHolders.count)
            var (inPlace, bad, absent) = (Set<Int>(), [Int](), [Int]())
            for ((osd, shard), reply) in zip(shards, replies) {
                let isShardHolder = shardHolders[shard.position] == osd
                switch reply {
                case .checksums(table)?:
                    if locations[shard.position] == .none || bad.contains(shard.position) {
                        locations[shard.position] = osd
                    }
                    if isShardHolder { inPlace.insert(shard.position) }
                case .absent?, nil:
                    if isShardHolder { absent.append(shard.position) }
                default:
                    // Keep a bad shard as a fallback source, because its intact blocks may be needed.
                    if locations[shard.position] == .none { locations[shard.position] = osd }
                    if isShardHolder { bad.append(shard.position) }
                }
            }
            job.mayHaveDamage = job.readsData && inPlace.count < own.count
            if job.readsData || !bad.isEmpty { recordBadShards(at: bad, of: job) }
            let positions = absent + (job.replacesBadShards ? bad : [])
            let isAvailable = locations.count { $0 != .none } >= parts.scheme.dataShards
            guard isAvailable || !job.isPartOfPass, let decoded = try? ChunkChecksums(decoding: table) else {
                return end(job, failure: .tooFewShards)
            }
            let rebuilds = positions.map { position in
                let shardHolder = shardHolders[position]
                let isMove =
                    absent.contains(position) && (locations[position] != .none || isNewShardHolder(at: position))
                let shard = ShardID(job.head, job.base, position: position)
                return ShardRebuild(
                    shard: shard, table: decoded, locations: locations, purpose: isMove ? .move : .rebuild,
                    replacesBadShard: bad.contains(position),
                    outdated: job.outdated.filter { $0.osd == shardHolder && $0.shard.position == position }.map(
                        \.shard))
            }
            pause(after: job.readsData ? .scrub : .recovery, since: start) { [unowned self, job] in
                rebuild(rebuilds[...], for: job, inPlace: inPlace, bad: bad)
            }
        }
    }

    /// True if the position had another OSD, or none, when the PG was last clean.
    private func isNewShardHolder(at position: Int) -> Bool {
        intervals.past.first.map { $0.shardHolders.firstIndex(of: shardHolders[position]) != position } ?? false
    }

    /// The checksum table that occurs most often in the replies; empty if no reply has a table.
    private static func mostCommonChecksums(in replies: [ShardReply?]) -> Bytes {
        var counts: [Bytes: Int] = [:]
        for case .checksums(let table)? in replies { counts[table, default: 0] += 1 }
        return counts.max { ($0.value, $0.key) < ($1.value, $1.key) }?.key ?? .empty
    }

    private func rebuild(
        _ rebuilds: ArraySlice<ShardRebuild>, for job: ShardScan.Job, inPlace: Set<Int>, bad: [Int],
        failure: ShardRebuild.Failure? = nil
    ) {
        guard let next = rebuilds.first else {
            if !bad.isEmpty { recordBadShards(at: bad.filter { !inPlace.contains($0) }, of: job) }
            parts.bases.dropMisplaced(job.misplaced, inPlace: inPlace)
            return end(job, failure: failure)
        }
        parts.rebuilder.rebuildShard(next) { [unowned self] result in
            let position = next.shard.position
            if result == nil {
                host.occurred(.shardRebuilt)
                host.recovered(bytes: UInt64(next.table.stripeCount * next.table.chunkSize))
            } else {
                if result == .noSpace, next.locations[position] == .none {
                    parts.client.markAwaitingSpace(shardHolders[position])
                }
                parts.bases.dropPartial([
                    (shardHolders[position], ShardID(job.head, job.base, position: position, isPartial: true))
                ])
            }
            let inPlace = result == nil ? inPlace.union([position]) : inPlace
            rebuild(rebuilds.dropFirst(), for: job, inPlace: inPlace, bad: bad, failure: failure ?? result)
        }
    }

    private func end(_ job: ShardScan.Job, failure: ShardRebuild.Failure?) {
        scan.end(job)
        host.endRecovery()
        parts.bases.dropOrphans(job.outdated) {}
        if job.mayHaveDamage { checkSuccessors(of: job) }
        let versions = store.listedVersions(of: job.head).filter { store.layoutSummary(of: $0)?.base == job.base }
        // Only a pass knows which shards the former shard holders have.
        if job.isPartOfPass { scan.forgetUnfound(job.key) }
        if versions.isEmpty {
            // A write has released the base meanwhile, perhaps before the rebuilt shard arrived.
            if phase == .active {
                parts.bases.releaseIfUnreferenced(job.base, by: job.head)
            } else {
                scan.markIncomplete()
            }
            if !job.misplaced.isEmpty { scan.requestPass() }
        } else if let failure {
            var left = job.backlog
            left.lacksSpace = failure == .noSpace
            scan.markIncomplete(left)
            // Do not salvage if the shards are merely on OSDs that are down.
            if failure == .tooFewShards, !job.isUnavailable || parts.client.downShardHolders.isEmpty {
                parts.baseSalvager.salvageBase(job.base, namedBy: versions)
            }
            for version in versions where job.isPartOfPass && failure == .tooFewShards && missing[version] == nil {
                scan.markUnfound(version, by: job)
            }
        }
        continueShardJobs()
    }

    /// Calls `resume`, after a pause if clients are busy.
    func pause(after work: BackgroundJob, since start: UInt64, then resume: @escaping () -> Void) {
        let number = nextSerial()
        guard host.pause(number, after: work, for: slot, took: host.nowMilliseconds - start) else { return resume() }
        scan.pauses[number] = resume
    }

    /// Continues the work that waited for this pause. False if the pause is not the scanner's.
    func endPause(_ number: UInt32) -> Bool {
        guard let resume = scan.pauses.removeValue(forKey: number) else { return false }
        resume()
        return true
    }

    // MARK: Bad shards and unfound bases

    /// Records the shards at these positions as bad. Replaces the earlier findings for the job's base.
    private func recordBadShards(at positions: [Int], of job: ShardScan.Job) {
        guard !positions.isEmpty || !scrubber.damage.objects.isEmpty else { return }
        let versions = store.listedVersions(of: job.head).filter { version in
            store.layoutSummary(of: version)?.base == job.base
                && scrubber.damage.objects[version]?.isOfShards != false
        }
        guard !positions.isEmpty else { return forgetShardDamage(where: versions.contains) }
        let shards = positions.map { InconsistentObject.Shard(osd: shardHolders[$0], errors: .badShard, entry: nil) }
        let findings = versions.map {
            InconsistentObject(object: $0, version: store.version(of: $0), errors: [], shards: shards, good: nil)
        }
        scrubber.recordDamage(
            findings.filter {
                scrubber.damage.objects[$0.object] != nil
                    || scrubber.damage.objects.count < ScrubLimits.inconsistent
            },
            forget: [])
        scrubber.sendDamageToMembers()
    }

    private func forgetShardDamage(where isResolved: (ObjectID) -> Bool) {
        let gone = scrubber.damage.objects.filter { $0.value.isOfShards && isResolved($0.key) }.keys.sorted()
        guard !gone.isEmpty else { return }
        scrubber.recordDamage([], forget: gone)
        scrubber.sendDamageToMembers()
    }

    /// Checks the new base of a version that had bad shards, because it may have inherited the damaged chunks.
    func recheckShards(of version: ObjectID) {
        guard let base = store.layoutSummary(of: version)?.base else { return forgetShardDamage { $0 == version } }
        repairShards(of: base, version.head, readsData: true)
    }

    /// The versions whose bases have too few shards. A version is omitted if all its blocks are still readable.
    private var unfoundBases: [ObjectID: ShardScan.UnfoundBase] {
        scan.unfound.filter { !parts.baseSalvager.isReadable($0.key, in: $0.value.base) }
    }

    /// The unfound versions that still refer to their incomplete base.
    var versionsWithoutBase: [ObjectID] {
        unfoundBases.filter { store.layoutSummary(of: $0.key)?.base == $0.value.base }.keys.sorted()
    }

    var hasUnfoundBases: Bool { !scan.unfound.isEmpty }

    func hasUnfoundBase(_ version: ObjectID) -> Bool { scan.unfound[version] != nil }

    /// The version no longer counts as unfound if it has another base now.
    func baseReplaced(of version: ObjectID) {
        scan.forgetUnfound { $0 == version && store.layoutSummary(of: $0)?.base != $1 }
    }

    /// Removes the versions whose bases have too few shards. No older state of them exists, so a revert keeps them.
    func giveUpVersionsWithoutBase(_ decision: UnfoundDecision, except salvaged: Set<ObjectID>) -> UnfoundCounts {
        var counts = UnfoundCounts()
        for version in versionsWithoutBase where !salvaged.contains(version) {
            if decision == .revert || salvager.salvagesBlocks && !salvager.isWhollyLost(version) {
                counts.kept += 1
                continue
            }
            // An OSD that has returned since the shard scan may have the missing shards.
            let isCertain = scan.unfound[version]?.responders.isSuperset(of: parts.client.possibleHolders) == true
            if isCertain, resolver.removeUnfound(version) { counts.removed += 1 } else { counts.left += 1 }
        }
        scan.forgetUnfound { store.layoutSummary(of: $0)?.base != $1 }
        scan.retrySoon()
        return counts
    }

    // MARK: Statistics

    var stateOfShards: PGStatistics.State {
        let backlog = scan.backlog
        var state: PGStatistics.State = scan.isComplete ? [] : .recovering
        if backlog.missing > 0 { state.insert(.degraded) }
        if backlog.lacksSpace { state.insert(.recoveryTooFull) }
        if !scan.unfound.isEmpty { state.insert(.degraded) }
        if !unfoundBases.isEmpty { state.insert(.recoveryUnfound) }
        return state
    }

    /// Converts counts of copies to counts of shards. Objects that the scan has not reached are assumed to lack the
    /// same shards as the objects scanned so far.
    func convertToShardCounts(to counts: inout PGStatistics.Counts, bytes: VersionBytes) {
        let backlog = scan.backlog
        let isRebuilding = scan.pass != nil && backlog.missing + backlog.misplaced > 0
        let ahead = isRebuilding ? counter.estimatedObjects(after: scan.pass?.cursor, of: counts.objects) : 0
        counts.copies = counts.objects * UInt64(shardHolders.count)
        let absent = UInt64(shardHolders.count - Set(shardHolders).subtracting([.none]).count) * counts.objects
        let missing = absent + max(UInt64(backlog.missing), backlog.missing > 0 ? ahead : 0)
        counts.degraded = min(counts.copies, max(counts.degraded, missing))
        counts.misplaced = max(counts.misplaced, UInt64(backlog.misplaced), backlog.missing > 0 ? 0 : ahead)
        counts.unfound += UInt64(unfoundBases.count)
        counts.replicatedBytes = min(counts.bytes, bytes.replicated)
        counts.codedBytes = bytes.coded
    }

    var traceSummary: String { "\(scan.backlog), unfound \(scan.unfound)" }
}

extension InconsistentObject {
    /// True if the damage is only in the shards of the object's base, and not in its replicas.
    var isOfShards: Bool { allErrors == .badShard }
}
