import Conditions
import Foundation
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

@Suite(.whenOptimised) struct PGSimulationTests {
    /// Seeds from the environment (`NACRE_SEED=n`, one run, or `NACRE_SEED=a..b`), or the suite's own range.
    static var seeds: [UInt64] {
        let ends = (ProcessInfo.processInfo.environment["NACRE_SEED"] ?? "1..200").split(separator: ".").compactMap {
            UInt64($0)
        }
        guard let first = ends.first, let last = ends.last, first <= last else {
            preconditionFailure("NACRE_SEED is a number, or a range as 1..200")
        }
        return Array(first...last)
    }

    /// Branches that need a clock, a failing disk, a cache, snapshots, another pg_num, whole blocks or an
    /// erasure code, which these runs do not have. The simulation of the whole cluster must take them.
    static let elsewhere: Set<RareBranch> = [
        .waitedForLease, .readRepaired, .scrubbedClean, .scrubFoundDamage, .scrubPreempted, .scrubResumed,
        .waitedForScrub, .copyReplaced, .nothingToRepairFrom,
        .pushedOntoClone, .handedOver, .rebuiltOntoShard, .cloned, .whiteout, .cloneTrimmed, .cloneRecovered,
        .rolledBack, .split,
        .splitWhileRecovering, .merged, .mergedOutOfStep, .waitedForLoad, .flatWrite, .baseRefused, .readFromReplica,
        .refusedByReplica, .directWrite, .folded, .foldedPastWrite, .foldCancelled, .shardRefused, .decodedRead,
        .readFromFormerShardHolder, .shardRebuilt, .orphanDropped, .baseStoredAhead, .shardHolderLeftOut,
        .prunedOutdated, .absentAtReplica, .cloneReadFromReplica, .backfilledOntoOutdated,
    ]

    @Test func acknowledgedWritesSurviveCrashesMapsAndLostSessions() {
        var completed = 0
        var branches: [RareBranch: Int] = [:]
        for seed in Self.seeds {
            let cluster = PGCluster(seed: seed, osds: seed % 2 == 0 ? 3 : 5)
            if seed % 5 < 3 { cluster.level = .newest }
            for step in 0..<12000 { cluster.step(faults: step % 10 == 0) }
            cluster.heal()
            cluster.checkEnd(seed: seed)
            completed += cluster.completed
            branches.merge(cluster.branches) { $0 + $1 }
        }
        // A branch that no seed took is a branch that was not tested.
        guard Self.seeds.count > 1 else { return }
        for branch in RareBranch.allCases where !Self.elsewhere.contains(branch) {
            #expect(branches[branch, default: 0] > 0, "\(branch) never happened: \(branches)")
        }
        #expect(completed > Self.seeds.count * 20, "the runs hardly did anything")
    }

    /// Runs one request to completion and returns its errno.
    private func run(_ steps: [ObjectOperation], number: UInt64, on object: ObjectID, _ cluster: PGCluster) -> Int32? {
        let pg = cluster.pool.group(ofHash: object.hash)
        guard let primary = cluster.epochs[cluster.epochs.count - 1].placement(pg).primary else { return nil }
        let request = OperationRequest(
            id: RequestID(client: 9, number: number), epoch: cluster.clientEpoch, group: pg, object: object,
            steps: steps)
        cluster.replies.removeAll()
        cluster.hosts[Int(primary.rawValue)].receive(request, from: SessionID(9))
        for _ in 0..<10000 {
            if let reply = cluster.replies.first(where: { $0.number == number }), case .done(let errno) = reply.outcome
            {
                return errno
            }
            cluster.goOn()
        }
        return nil
    }

    /// The omap keys that one request removes, and all attributes of an object, must each fit into a journal record.
    @Test func changesTooLargeForRecordAreRefused() {
        let cluster = PGCluster(seed: 1, osds: 3)
        cluster.heal()
        let object = cluster.objects[0]
        #expect(run([.create(exclusive: false)], number: 1_000_000, on: object, cluster) == 0)
        let keys = (0..<1100).map { n in Bytes(repeating: UInt8(n % 251), count: StorageLimits.omapKey) }
        #expect(run([.removeOmap(keys: keys)], number: 1_000_001, on: object, cluster) == 27)
        #expect(run([.removeOmap(keys: Array(keys[..<900]))], number: 1_000_002, on: object, cluster) == 0)
        var replies: [Int32?] = []
        for n in 0..<20 {
            let value = Bytes(repeating: 1, count: StorageLimits.attributeValue)
            replies.append(
                run([.setAttribute(name: "a\(n)", value: value)], number: 1_000_010 + UInt64(n), on: object, cluster))
        }
        #expect(replies == Array(repeating: 0, count: 15) + Array(repeating: 27, count: 5))
    }
}
