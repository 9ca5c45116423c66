import Protocol
import RADOS
import RBD
import Reports
import Sites
import Synchronization
import Wire

/// Runs the mirror of one pool or namespace within one service.
///
/// A site's services divide the images by rendezvous hashing. Two services might briefly work on the same image. That
/// is safe, because only the job recorded in a copy's header can write to the copy.
package final class PoolWorker: Sendable {
    private struct State {
        var link: MirrorLink?
        var services: [String] = []
        /// The other site, with its entries, and when they were read.
        var remote: (site: any MirrorSite, entries: [UniqueID: MirrorDirectory.Entry], time: UInt64)?
        /// When a copy has last received data.
        var lastData: UInt64 = 0
        var localSite = LocalSiteReachability()
        var peerProblem = ""
        var witnessProblem = ""
        /// True while this site must contact the other site before it allows writes.
        var isAbsent = false
        /// The fences that the witness (key true) and the other site (key false) have reported.
        var fences: [Bool: [SiteTerm]] = [:]
        var enablingProblems: [String] = []
        /// Why the last search for due images has failed.
        var listingError: RBDError?
        var queue = ReconcileQueue()
    }

    private let sites: any MirrorSites
    private let name: String
    private let log: @Sendable (String) -> Void
    private let store: ImageStore
    private let started: UInt64
    private let state = Mutex(State())
    /// Wakes the main loop when reconciliations may be due.
    private let alarm = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

    /// `name` identifies the service instance.
    package init(_ sites: any MirrorSites, name: String, log: @escaping @Sendable (String) -> Void) {
        (self.sites, self.name, self.log, store) = (sites, name, log, sites.local().store)
        started = UInt64(store.now().seconds)
    }

    private var now: UInt64 { UInt64(store.now().seconds) }
    private var directory: MirrorDirectory { MirrorDirectory(store) }

    /// Runs until the task is cancelled. Each periodic job has its own task, so a job that waits for an unreachable
    /// daemon does not delay the other jobs.
    package func run(among jobs: PeriodicJobs = PeriodicJobs()) async {
        await withDiscardingTaskGroup { tasks in
            func start(_ name: String, every seconds: Int, _ body: @escaping @Sendable () async throws -> Void) {
                tasks.addTask { [store] in
                    await jobs.run("\(store.pool.name): \(name)", every: .seconds(seconds), sleep: store.pause, body)
                }
            }
            await sendHeartbeat()
            start("heartbeat", every: MirrorLimits.heartbeatSeconds, sendHeartbeat)
            start("peer's images", every: MirrorLimits.pollSeconds, pollPeer)
            start("peer's fences", every: MirrorLimits.heartbeatSeconds, fetchPeerFences)
            start("witness", every: MirrorLimits.heartbeatSeconds, syncWitnessFences)
            start("new images", every: MirrorLimits.heartbeatSeconds, enableNewImages)
            start("rounds", every: MirrorLimits.pollSeconds, scheduleReconciliation)
            start("trash", every: MirrorLimits.purgeSeconds, purgeTrash)
            for await _ in alarm.stream where !Task.isCancelled {
                for reconciler in await dueReconcilers() { tasks.addTask { await self.perform(reconciler) } }
                await store.pause(.milliseconds(MirrorLimits.passMilliseconds))
            }
        }
    }

    private func wake() { alarm.continuation.yield() }

    private func scheduleReconciliation() throws {
        wake()
        if let error = state.withLock(\.listingError) { throw error }
    }

    /// Lets the other services take over at once.
    package func leave() async { try? await directory.removeHeartbeat(name) }

    // MARK: This site

    private func sendHeartbeat() async {
        let time = store.now()
        try? await directory.sendHeartbeat(name)
        let isPresent = try? await store.isSitePresent()
        state.withLock { $0.isAbsent = isPresent == false }
        if isPresent == true { try? await directory.recordPresence(at: time) }
    }

    private func isResponsible(for key: String) -> Bool {
        func weight(_ service: String) -> UInt64 {
            // CRCs are linear, so multiply to spread the weights.
            UInt64(Checksum.crc32c(Bytes(key)) ^ Checksum.crc32c(Bytes(service))) &* 0x9e37_79b9_7f4a_7c15
        }
        return state.withLock { ($0.services + [name]).max { (weight($0), $0) < (weight($1), $1) } } == name
    }

    private func enableNewImages() async throws {
        let failures = try await PoolMirror(sites).enableNewImages(where: isResponsible)
        state.withLock { $0.enablingProblems = failures.map(\.description) }
    }

    private func purgeTrash() async {
        guard isResponsible(for: "trash") else { return }
        for failure in (try? await PoolMirror(sites).purgeDiscardedCopies()) ?? [] where !Task.isCancelled {
            log("an expired copy stays in the trash of '\(store.pool.name)': \(failure)")
        }
    }

    // MARK: The other site and the witness

    /// The other site, if it has answered lately.
    private var remote: (site: any MirrorSite, entries: [UniqueID: MirrorDirectory.Entry], time: UInt64)? {
        state.withLock { $0.remote }.flatMap {
            directory.age(of: $0.time) < UInt64(MirrorLimits.heartbeatSeconds) ? $0 : nil
        }
    }

    /// When the other site has last answered or sent data. Data counts too, because a busy link delays answers.
    private var lastPeerContact: UInt64 { state.withLock { max($0.remote?.time ?? started, $0.lastData) } }

    private var isPeerSilent: Bool { directory.age(of: lastPeerContact) >= MirrorLimits.silenceSeconds }

    private func pollPeer() async {
        guard let peer = state.withLock({ $0.link?.peer }) else { return state.withLock { $0.remote = nil } }
        do {
            let site = try await sites.remote(at: peer.address)
            let entries = try await MirrorDirectory(site.store).entries(), before = remote
            state.withLock { ($0.remote, $0.peerProblem) = ((site, entries, now), "") }
            if before == nil { await fetchPeerFences() }
            if entries != before?.entries { wake() }
        } catch { state.withLock { $0.peerProblem = error.description } }
    }

    /// Fetches the other site's fences. After an outage, marks the images that were taken over, and then allows writes
    /// to the remaining images again.
    private func fetchPeerFences() async {
        guard let link = state.withLock({ $0.link }), let peer = link.peer, let remote else { return }
        let (mirror, time) = (PoolMirror(sites), store.now())
        do throws(RBDError) {
            try await directory.recordContact(hasService: !MirrorDirectory(remote.site.store).services().isEmpty)
            let ids = Array(try await directory.entries().keys)
            let fences = try await sites.network.requestFences(
                .ask(ids, by: try await sites.network.site()), at: peer.address)
            state.withLock { $0.fences[false] = fences }
            guard try await !store.isSitePresent() || link.isResumed else { return }
            for fence in fences {
                guard let image = try await ListedImage(fence.image, in: mirror.store).image else { continue }
                _ = try await mirror.stepDownIfSuperseded(image, by: nil, fence: fence)
            }
            try await directory.recordPresence(at: time)
            if link.isResumed { _ = try await sites.network.send(.resume(false), to: nil) }
        } catch { state.withLock { $0.peerProblem = error.description } }
    }

    private func syncWitnessFences() async throws {
        guard let witness = state.withLock({ $0.link?.witness }), let address = witness.token?.address else {
            return state.withLock { ($0.fences[true], $0.witnessProblem) = (nil, "") }
        }
        // A failure at this site is no problem of the witness.
        let ids = Array(try await directory.entries().keys)
        do throws(RBDError) {
            let fences = try await sites.network.requestFences(.askWitness(witness.enrolment, ids), at: address)
            state.withLock { ($0.fences[true], $0.witnessProblem) = (fences, "") }
            // A witness that was restored from a backup may have lost fences, so send it the missing ones.
            let known = Dictionary(fences.map { ($0.image, $0.number) }) { $1 }
            let lost = try await sites.network.requestFences(.ask(ids, by: nil), at: nil).filter {
                $0.number > known[$0.image] ?? 0
            }
            if !lost.isEmpty { _ = try await sites.network.send(.fenceAtWitness(witness.enrolment, lost), to: address) }
        } catch { state.withLock { $0.witnessProblem = error.description } }
    }

    // MARK: Reconciliation

    private func dueReconcilers() async -> [ImageReconciler] {
        do throws(RBDError) {
            guard let link = try await sites.network.link() else { return [] }
            let (entries, services) = (try await directory.entries(), try await directory.services())
            var hasher = Hasher()
            hasher.combine(try await directory.schedules())
            hasher.combine(link.witness)
            let settings = hasher.finalize(), remote = remote
            let (all, known) = state.withLock { [now] state in
                state.localSite.recordReply(at: now)
                (state.link, state.services, state.listingError) = (link, services, nil)
                return (state.fences.values.flatMap(\.self), state.remote?.entries ?? [:])
            }
            let fences = Dictionary(all.map { ($0.image, $0) }) { $0.number > $1.number ? $0 : $1 }
            var inputs: [UniqueID: ReconcileQueue.Inputs] = [:]
            for id in Set(entries.keys).union(known.keys) where isResponsible(for: id.description) {
                inputs[id] = ReconcileQueue.Inputs(
                    own: entries[id], remote: remote?.entries[id], fence: fences[id], settings: settings)
            }
            return state.withLock { [now] in $0.queue.startDueReconciliations(inputs, now: now) }.map {
                ImageReconciler(
                    mirror: PoolMirror(sites), globalID: $0.image, link: link, remote: remote?.site,
                    fence: fences[$0.image],
                    copies: $0.copies, isConflictOld: $0.isConflictOld,
                    onData: { self.state.withLock { [now = self.now] in $0.lastData = now } })
            }
        } catch {
            state.withLock { $0.listingError = error }
            return []
        }
    }

    /// Runs a reconciliation. Copying is cancelled if the other site stops responding, or the image is assigned to
    /// another service.
    private func perform(_ reconciler: ImageReconciler) async {
        let outcome = await withTaskGroup(of: ImageReconciler.Outcome?.self) { tasks in
            tasks.addTask { await reconciler.run() }
            if reconciler.copies {
                tasks.addTask {
                    while !Task.isCancelled, !self.isPeerSilent,
                        self.isResponsible(for: reconciler.globalID.description)
                    {
                        await self.store.pause(.seconds(MirrorLimits.pollSeconds))
                    }
                    return nil
                }
            }
            var outcome = ImageReconciler.Outcome()
            for await result in tasks {
                tasks.cancelAll()
                outcome = result ?? outcome
            }
            return outcome
        }
        let before = state.withLock { [now] state in
            defer { state.queue.recordOutcome(reconciler.globalID, outcome, now: now) }
            return state.queue.problem(of: reconciler.globalID)
        }
        // This image has data to copy, or a copy slot has become free.
        if outcome.isBehind || outcome.bytes > 0 { wake() }
        if let problem = outcome.report?.problem, !problem.isEmpty, problem != before, !Task.isCancelled {
            log(problem)
        }
    }

    // MARK: Health

    /// The problems and metrics to report to the monitors. `isSpaceShort` is called only while a primary's copy lags.
    package func healthReport(isSpaceShort: () async -> Bool) async -> (
        problems: [ServiceReport.Problem], samples: [ServiceReport.Sample], bytes: UInt64
    ) {
        let (now, poolName) = (now, store.pool.name)
        let state = state.withLock { $0 }
        var problems = state.enablingProblems.map { ServiceReport.Problem(.mirrorFailed, $0) }
        var (samples, isWaiting): ([ServiceReport.Sample], Bool) = ([], false)
        if let link = state.link, let peer = link.peer {
            if state.localSite.seconds(after: lastPeerContact) >= MirrorLimits.silenceSeconds {
                let reason = state.peerProblem.isEmpty ? "" : ": \(state.peerProblem)"
                problems.append(.init(.mirrorPeerAway, "\(poolName): \(peer.name) does not answer\(reason)"))
                let hasWitness = link.witness.token != nil
                if !link.isResumed, hasWitness ? !state.witnessProblem.isEmpty : state.isAbsent {
                    let reason = hasWitness ? "the witness gives no vote either" : "this site was away"
                    let command =
                        "nacre rbd mirror pool resume \(poolName.text.prefix { $0 != "/" }) --site-is-off \(peer.name)"
                    problems.append(
                        .init(
                            .mirrorPeerAway,
                            "\(poolName): writes wait, because \(reason). If \(peer.name) does not write, run `\(command)`"
                        ))
                }
            }
            if link.witness.token == nil, store.namespace.isEmpty {
                problems.append(.init(.mirrorNoWitness, "\(poolName) has no witness"))
            } else if !state.witnessProblem.isEmpty, store.namespace.isEmpty {
                problems.append(
                    .init(.mirrorNoWitness, "\(poolName): the witness gives no vote: \(state.witnessProblem)"))
            }
        }
        for (outcome, failingSeconds) in state.queue.outcomes(now: now) {
            guard let report = outcome.report, let label = outcome.name.map(store.displayName) else { continue }
            if report.role == .split {
                problems.append(.init(.mirrorSplit, "\(label) has writes that the other site lacks"))
            }
            if failingSeconds >= MirrorLimits.silenceSeconds {
                problems.append(.init(.mirrorFailed, "\(label): \(report.problem)"))
            }
            guard let time = outcome.copiedTime else { continue }
            samples.append(.init(.mirrorLag, image: label, now - min(now, time)))
            guard outcome.interval > 0, now > time + 3 * outcome.interval else { continue }
            problems.append(
                .init(.mirrorLag, "the copy of \(label) lacks what was written since \(TextFormat.time(time))"))
            isWaiting = isWaiting || report.role == .primary
        }
        if isWaiting, await isSpaceShort() {
            problems.append(.init(.mirrorSpace, "\(poolName): snapshots that wait for the other site hold space"))
        }
        return (
            problems.map { $0.about(String(poolName.text.prefix { $0 != "/" })) }, samples, state.queue.receivedBytes
        )
    }
}
