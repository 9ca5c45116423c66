import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

/// The work of gateways for `nacre undo`: they free expired entries, give up the oldest when an OSD is nearly full, and
/// tell the monitors what quotas must leave out.
package struct UndoSweeper {
    /// How often the monitors are asked, and how often expired entries are looked for.
    private static let (pause, expirySeconds): (Duration, UInt64) = (.seconds(10), 60)
    /// Measuring the same entries again takes at most this part of the time.
    private static let measuringShare = 20

    private let cluster: Cluster
    private let report: @Sendable (String) -> Void
    /// By the clock of the cluster.
    private var lastExpiry: UInt64 = 0
    /// When to look for victims again after none has helped.
    private var nextChoice = ContinuousClock.now
    /// The entries and pools that were measured last, and until when the result is good.
    private var measured: (ids: [String], pools: [Int64], until: ContinuousClock.Instant)?

    /// Works until the task is cancelled. `report` receives the failures.
    package static func run(on cluster: Cluster, report: @escaping @Sendable (String) -> Void) async {
        var sweeper = UndoSweeper(cluster: cluster, report: report)
        await cluster.jobs.run("undo", every: pause) { try await sweeper.sweep() }
    }

    private init(cluster: Cluster, report: @escaping @Sendable (String) -> Void) {
        (self.cluster, self.report) = (cluster, report)
    }

    private mutating func sweep() async throws {
        guard try await cluster.map().supports(.undo) else { return }
        let status = try await cluster.undoStatus()
        let interval = min(status.period ?? .max, Self.expirySeconds)
        let isExpiryDue = status.earliestNow &- lastExpiry >= interval
        let hasQuotaWork = !status.outsideQuotas.isEmpty || status.period != nil && !status.poolsNearQuota.isEmpty
        guard isExpiryDue || hasQuotaWork || !status.shortages.isEmpty else { return }
        let stores = try await stores()
        if isExpiryDue { lastExpiry = status.earliestNow }
        var failure: (any Error)?
        do {
            // The space comes first, because freeing a large image takes long.
            if hasQuotaWork || !status.shortages.isEmpty {
                let entries = try await entries(in: stores, status)
                if !status.shortages.isEmpty { try await giveUp(among: entries, status) }
                if hasQuotaWork { try await reportSpace(of: entries, status) }
            }
        } catch {
            // Another gateway has done it, or has the key for it.
            if ![EACCES, EAGAIN].contains(CommandError(error).errno) { failure = error }
        }
        for store in stores where isExpiryDue {
            let failures = try await Self.skippingForeign {
                try await UndoReaper(store).freeExpired(period: status.period, now: status.earliestNow)
            }
            for failure in failures { report("freeing an expired entry of undo: \(failure)") }
        }
        if let failure { throw failure }
    }

    /// Leaves pools alone that this key may not use, or that were deleted just now.
    private static func skippingForeign<Element>(_ body: () async throws -> [Element]) async throws -> [Element] {
        do { return try await body() } catch {
            guard [EPERM, EACCES, ENOENT].contains(CommandError(error).errno) else { throw error }
            return []
        }
    }

    private func stores() async throws -> [ImageStore] {
        var stores: [ImageStore] = []
        for pool in try await cluster.pools() {
            for place in try await Self.skippingForeign({ try await cluster.poolAndNamespaces(in: pool.name) }) {
                stores += try await Self.skippingForeign { [try await ImageStore(pool: cluster.pool(place))] }
            }
        }
        return stores
    }

    private func entries(in stores: [ImageStore], _ status: UndoStatus) async throws -> [(ImageStore, UndoEntry)] {
        var all: [(ImageStore, UndoEntry)] = []
        for store in stores {
            all += try await Self.skippingForeign { try await UndoIndex(store, period: status.period).entries() }
                .map { (store, $0) }
        }
        return all
    }

    private static func hasData(_ entry: UndoEntry, _ store: ImageStore, in pools: [Int64]) -> Bool {
        entry.images.contains { pools.contains(($0.header.dataPool ?? store.poolID).rawValue) }
    }

    // MARK: Short OSDs

    private mutating func giveUp(among entries: [(ImageStore, UndoEntry)], _ status: UndoStatus) async throws {
        let (short, began) = (status.shortages.map(\.poolId), ContinuousClock.now)
        guard began >= nextChoice else { return }
        let entries = entries.filter { !$1.record.isPermanent && Self.hasData($1, $0, in: short) }
        let candidates = entries.map { store, entry in
            UndoVictims.Candidate(.init(id: entry.record.id, text: entry.text(in: store)), since: entry.record.created)
            {
                try await UndoUsage(store).measure(entry).filter { !$0.hasKeptClones }.map {
                    UndoStatus.Space(poolId: $0.pool.rawValue, bytes: $0.bytes)
                }
            }
        }
        let victims = try await UndoVictims.choose(among: candidates, status)
        guard !victims.isEmpty else {
            nextChoice = began + (ContinuousClock.now - began) * Self.measuringShare
            return
        }
        try await cluster.administration.send(UndoRequest.giveUp, [:], input: victims.json())
        for (store, entry) in entries where victims.contains(where: { $0.id == entry.record.id }) {
            do throws(RBDError) { try await UndoReaper(store).free(entry.record) } catch {
                report("giving up an entry of undo: \(error)")
            }
        }
    }

    // MARK: Quotas

    private mutating func reportSpace(of entries: [(ImageStore, UndoEntry)], _ status: UndoStatus) async throws {
        let pools = status.poolsNearQuota
        let entries = entries.filter { Self.hasData($1, $0, in: pools) }
        let (ids, began) = (entries.map(\.1.record.id), ContinuousClock.now)
        if let measured, measured.ids == ids, measured.pools == pools, began < measured.until { return }
        var parts: [UndoUsage.Part] = []
        for (store, entry) in entries { parts += try await UndoUsage(store).measure(entry) }
        let space = pools.map { pool in
            parts.filter { $0.pool.rawValue == pool }.reduce(into: UndoStatus.Space(poolId: pool, bytes: 0)) {
                ($0.bytes, $0.objects) = ($0.bytes + $1.bytes, $0.objects + $1.objects)
            }
        }.filter { $0.bytes > 0 }
        measured = (ids, pools, began + (ContinuousClock.now - began) * Self.measuringShare)
        guard space != status.outsideQuotas else { return }
        try await cluster.administration.send(UndoRequest.space, [:], input: space.json())
    }
}
