import ClusterMap
import Conditions
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// Spontaneous damage to copies, and the scrub commands that find it.
extension PGCluster {
    /// Steps of a write that change metadata.
    func metadata(_ number: UInt64) -> [ObjectOperation] {
        guard writesMetadata else { return [] }
        let value = Bytes.encoding { $0.writeU64(number) }
        var steps: [ObjectOperation] = []
        if random.chance(40) { steps.append(.setAttribute(name: "a", value: value)) }
        if random.chance(40) { steps.append(.setOmap(entries: [KeyValue(Bytes("k\(number % 5)"), value)])) }
        if random.chance(20) { steps.append(.removeOmap(keys: [Bytes("k\(number % 3)")])) }
        return steps
    }

    /// The PG's primary in the newest map, if it is running.
    func leader(of pg: PGID) -> PlacementGroup<TestHost>? {
        guard let osd = epochs[epochs.count - 1].placement(pg).primary else { return nil }
        let host = hosts[Int(osd.rawValue)]
        let member = host.pgs[Int(pg.seed)]
        return host.isRunning && host.isServing && member.isPrimary ? member : nil
    }

    func administer(_ command: PGCommand, _ pg: PGID) {
        guard let leader = leader(of: pg),
            let object = objects.first(where: { pool.group(ofHash: $0.hash) == pg })
        else { return }
        let number = nextNumber
        nextNumber += 1
        let request = OperationRequest(
            id: RequestID(client: 1, number: number), epoch: clientEpoch, group: pg, object: object,
            steps: [.administer(command)])
        leader.request(request, from: SessionID(1))
    }

    /// Damages one copy of an object whose other copies are intact.
    func injectBitRot(_ kinds: [MemoryStore.Rot]) {
        let pg = pgs.randomElement(using: &random)!
        guard let leader = leader(of: pg), leader.statistics.state == .activeClean else { return }
        let within = objects.filter { pool.group(ofHash: $0.hash) == pg && acknowledged[$0] != nil }
        guard let object = within.randomElement(using: &random), damaged[object] == nil,
            let kind = kinds.randomElement(using: &random),
            let osd = epochs[epochs.count - 1].placement(pg).acting.randomElement(using: &random)
        else { return }
        // A primary that has lost an object or an attribute cannot compute the result of a write to it.
        if kind == .missing || kind == .attribute, epochs[epochs.count - 1].placement(pg).primary == osd { return }
        let host = hosts[Int(osd.rawValue)]
        guard host.isRunning, host.store.current.objects[object] != nil else { return }
        let stray = ObjectID(pool: object.pool, hash: object.hash, name: ObjectName("stray-\(object.name)"))
        host.store.rot(kind == .extra ? stray : object, kind)
        damaged[object] = osd
    }

    /// Repairs all PGs, and checks that no damage remains.
    func repairAll(seed: UInt64) {
        for _ in 0..<6 {
            for pg in pgs { administer(.repair, pg) }
            for _ in 0..<3000 { step(faults: false) }
            heal()
        }
        for pg in pgs { administer(.deepScrub, pg) }
        for _ in 0..<3000 { step(faults: false) }
        heal()
        for pg in pgs {
            #expect(
                leader(of: pg)?.statistics.inconsistent == 0, "seed \(seed): \(leader(of: pg)?.summary ?? "")")
        }
        for host in hosts {
            let acting = pgs.filter { epochs[epochs.count - 1].placement($0).acting.contains(host.osd) }
            let rotten = host.store.rotten.filter { acting.contains(pool.group(ofHash: $0.hash)) }
            #expect(rotten.isEmpty, "seed \(seed): \(host.osd) has bad data in \(rotten)")
        }
    }
}

@Suite struct ScrubSimulationTests {
    /// Copies are damaged during writes and scrubs. Repair finds them all.
    @Test(.whenOptimised) func repairHealsDamageDuringWrites() {
        var branches: [RareBranch: Int] = [:]
        for seed in PGSimulationTests.seeds.prefix(60) {
            let cluster = PGCluster(seed: seed &+ 9000, osds: 3)
            cluster.writesMetadata = true
            for step in 0..<6000 {
                cluster.step(faults: false)
                if step % 300 == 299 { cluster.injectBitRot(MemoryStore.Rot.allCases) }
                if step % 400 == 399 {
                    let command = [PGCommand.scrub, .deepScrub, .repair].randomElement(using: &cluster.random)!
                    cluster.administer(command, cluster.pgs.randomElement(using: &cluster.random)!)
                }
            }
            cluster.heal()
            cluster.repairAll(seed: seed)
            cluster.checkEnd(seed: seed)
            #expect(cluster.damaged.count > 0)
            branches.merge(cluster.branches) { $0 + $1 }
        }
        guard PGSimulationTests.seeds.count > 1 else { return }
        for branch in [RareBranch.scrubFoundDamage, .scrubbedClean, .copyReplaced, .readRepaired, .waitedForScrub] {
            #expect(branches[branch, default: 0] > 0, "\(branch) never happened")
        }
    }

    /// The same with crashes, session resets and placement changes.
    @Test(.whenOptimised) func repairHealsDamageDuringFaults() {
        var branches: [RareBranch: Int] = [:]
        for seed in PGSimulationTests.seeds.prefix(60) {
            let cluster = PGCluster(seed: seed &+ 7000, osds: seed % 2 == 0 ? 3 : 5)
            cluster.writesMetadata = true
            cluster.hasMultipleCrashes = false
            for step in 0..<8000 {
                cluster.step(faults: step % 6 == 0)
                if step % 300 == 199 { cluster.injectBitRot([.data, .omap, .info, .extra]) }
                if step % 300 == 299 {
                    let command = [PGCommand.scrub, .deepScrub, .repair].randomElement(using: &cluster.random)!
                    cluster.administer(command, cluster.pgs.randomElement(using: &cluster.random)!)
                }
            }
            cluster.heal()
            cluster.repairAll(seed: seed)
            cluster.checkEnd(seed: seed)
            branches.merge(cluster.branches) { $0 + $1 }
        }
        guard PGSimulationTests.seeds.count > 1 else { return }
        for branch in [RareBranch.scrubFoundDamage, .copyReplaced, .readRepaired, .scrubPreempted, .scrubResumed] {
            #expect(branches[branch, default: 0] > 0, "\(branch) never happened")
        }
    }
}
