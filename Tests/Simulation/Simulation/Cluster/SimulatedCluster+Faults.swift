import CRUSH
import ClusterMap
import Messenger
import ObjectStore
import Protocol
import Wire

/// Faults, and administrative changes while the cluster works.
extension SimulatedCluster {
    /// The OSDs that exist.
    var existing: [Int] { disks.indices.filter { disks[$0] != nil } }

    func anyOSD() -> Int {
        existing.randomElement(using: &random) ?? 0
    }

    /// True when an OSD may be taken away. If one disk has lost data, and another OSD lacks the last writes, the third
    /// has the only copy of some, and a write that never ends may overwrite that. Three copies cannot survive so many
    /// faults.
    private var mayTakeCopies: Bool { rottingDisk == nil || isClean }

    func injectRandomFault() throws {
        let mayTakeCopies = mayTakeCopies
        if options.seeksStaleReads, mayTakeCopies, Int.random(in: 0..<100, using: &random) < 60 {
            return provokeStaleReads()
        }
        switch RandomFault.draw(from: RandomFault.usualMix, omitting: options.omittedFaults, using: &random) {
        case .killedOSD where mayTakeCopies: killRunning(anyOSD())
        case .powerCut where mayTakeCopies: cutPower()
        case .monitors: breakMonitors()
        case .host where mayTakeCopies && !options.seeksStaleReads: injectHostFault()
        case .host, .connection: breakConnection()
        case .damagedMessage:
            if network.corruptRandomMessage() { count("message damaged") }
        case .partition where mayTakeCopies: partition()
        case .weights where mayTakeCopies: changeWeight()
        case .killedClient:
            count("client killed")
            let index = Int.random(in: 0..<clients.count, using: &random)
            clients[index]?.kill()
            clients[index] = nil
        case .fullDisk: try fillDisk()
        case .replacedDisk: try replaceDisk()
        case .addedOSD: try addOSD()
        case .removedOSD: try removeOSD()
        case .pgCount: try changePGCount()
        case .bitRot: try injectBitRot()
        case .stoppedOSD where mayTakeCopies && !options.seeksStaleReads: stopCleanly(anyOSD())
        case .restartAround where mayTakeCopies && !options.seeksStaleReads: try restartAround()
        case .renamedHost where mayTakeCopies: try renameHost()
        case .rolledBackDisk where mayTakeCopies && !options.seeksStaleReads: try rollBackDisk()
        case .sickness where !options.seeksStaleReads && !options.ignoresFlushes: try injectSickness()
        default: try startAllDaemons(likely: true)
        }
    }

    func cutPower() {
        count("power cut of all")
        for index in osds.indices { killOSD(index) }
        for index in monitors.indices { killMonitor(index) }
    }

    func breakConnection() {
        count("connection broken")
        network.cutRandomConnection()
        clients.randomElement(using: &random)??.cutRandomConnection()
    }

    /// Kills one monitor or all, or separates one from the others, so that another has to lead.
    func breakMonitors() {
        let index = Int.random(in: monitors.indices, using: &random)
        let what = monitors.count > 1 ? Int.random(in: 0..<8, using: &random) : 0
        if what == 7 {
            count("all monitors killed")
            return monitors.indices.forEach(killMonitor)
        }
        guard what > 3 else {
            count("monitor killed")
            return killMonitor(index)
        }
        let one = monitorEntities[index]
        let isOneWay = Bool.random(using: &random)
        count(isOneWay ? "monitor not heard" : "monitor alone")
        let others = monitorEntities.filter { $0 != one }
        cutOff(others.map { (one, $0) } + (isOneWay ? [] : others.map { ($0, one) }), markingDown: nil)
    }

    func killRunning(_ index: Int) {
        guard osds[index] != nil else { return }
        count("osd killed", "osd.\(index)")
        killOSD(index)
    }

    /// Stops an OSD cleanly: it announces the shutdown, and its process continues until it is finished. Until then, the
    /// OSD and some of its readers may not receive the map without it.
    private func stopCleanly(_ index: Int) {
        guard let running = osds[index] else { return }
        let osd = Entity.osd(OSDID(Int32(index)))
        count("osd stopped", "\(osd)")
        let deaf = [osd] + clients.compactMap { $0?.isReader == true ? $0?.identity.entity : nil }
        for monitor in monitorEntities { for entity in deaf { network.block(from: monitor, to: entity) } }
        running.announceShutdown()
        run(milliseconds: UInt64.random(in: 50...1000, using: &random))
        killOSD(index)
        for monitor in monitorEntities { for entity in deaf { network.unblock(from: monitor, to: entity) } }
    }

    /// Isolates an OSD with all readers, and restarts all others, which then do not remember the leases that they gave
    /// it.
    private func restartAround() throws {
        let index = anyOSD()
        isolate(index)
        for other in existing where other != index { killRunning(other) }
        try startAllDaemons(likely: false)
        run(milliseconds: UInt64.random(in: 3000...6000, using: &random))
    }

    /// Cuts an OSD off from the monitor and the other OSDs, in one direction or both, and some clients from the
    /// monitor. So there is a primary that does not know that it was replaced, and clients that still use it. Sometimes
    /// it is marked down at once.
    func partition() {
        let index = anyOSD()
        let osd = Entity.osd(OSDID(Int32(index)))
        let ways = Int.random(in: 0..<4, using: &random)
        count(ways == 0 || ways == 3 ? "partition" : "partition one way", "\(osd)")
        var blocked = links(of: osd, out: ways != 1, back: ways != 2)
        // Writes that cannot end delay reads. So only readers without writes get answers from a primary that was
        // replaced.
        let ofReaders = Bool.random(using: &random)
        for client in clients.indices where ofReaders ? clients[client]?.isReader == true : Bool.random(using: &random)
        {
            blocked += monitorEntities.map { ($0, .client("client\(client)")) }
        }
        let isMarkedDown = Bool.random(using: &random)
        cutOff(blocked, markingDown: isMarkedDown ? index : nil)
        run(milliseconds: UInt64.random(in: 0...9000, using: &random))
    }

    /// The connections between an OSD and the others and the monitor, by sender and receiver.
    private func links(of osd: Entity, out: Bool, back: Bool) -> [(Entity, Entity)] {
        let others = existing.map { Entity.osd(OSDID(Int32($0))) } + monitorEntities
        return others.filter { $0 != osd }.flatMap { other in
            (out ? [(osd, other)] : []) + (back ? [(other, osd)] : [])
        }
    }

    /// Blocks connections for a while, and may have an OSD marked down at once.
    private func cutOff(_ blocked: [(Entity, Entity)], markingDown index: Int?) {
        for (from, to) in blocked { network.block(from: from, to: to) }
        if let index {
            count("osd marked down")
            administrator.command("osd down", ["ids": "\(index)"])
        }
        events.after(UInt64.random(in: 1_000_000...15_000_000, using: &random)) { [network] in
            for (from, to) in blocked { network.unblock(from: from, to: to) }
        }
    }

    /// The partition that leads to most reads from a replaced OSD: an OSD alone, with all readers on its side.
    private func provokeStaleReads() {
        isolate(anyOSD())
        run(milliseconds: UInt64.random(in: 6000...12_000, using: &random))
    }

    /// Isolates an OSD together with all readers, and has it marked down.
    private func isolate(_ index: Int) {
        let osd = Entity.osd(OSDID(Int32(index)))
        count("partition", "\(osd)")
        var blocked = links(of: osd, out: true, back: true)
        // The other OSDs would tell the readers of the new epoch.
        let informed = monitorEntities + existing.filter { $0 != index }.map { .osd(OSDID(Int32($0))) }
        for client in clients.indices where clients[client]?.isReader == true {
            blocked += informed.map { ($0, .client("client\(client)")) }
            clients[client]?.move(to: OSDID(Int32(index)))
        }
        // The OSD answers as a replica only after its primaries have confirmed their writes.
        if options.omittedRule != nil { run(milliseconds: 1000) }
        cutOff(blocked, markingDown: index)
    }

    private func changeWeight() {
        let osd = anyOSD()
        switch Int.random(in: 0..<7, using: &random) {
        case 0, 1:
            count("osd out", "osd.\(osd)")
            administrator.command("osd out", ["ids": "\(osd)"])
        case 2:
            count("osd in", "osd.\(osd)")
            administrator.command("osd in", ["ids": "\(osd)"])
        case 3:
            count("osd marked down", "osd.\(osd)")
            administrator.command("osd down", ["ids": "\(osd)"])
        case 4:
            count("min_size changed")
            let (least, usual) = minSizes
            let size =
                [rottingDisk == nil ? least : poolSize, usual, usual, poolSize].randomElement(using: &random) ?? usual
            if size == 1 { mayHaveSingleCopy = true }
            administrator.command("osd pool set", ["pool": "rbd", "var": "min_size", "val": "\(size)"])
        case 5:
            count("osd reweighted", "osd.\(osd)")
            let weight = ["0.3", "0.6", "0.9", "1"].randomElement(using: &random) ?? "1"
            administrator.command("osd reweight", ["ids": "\(osd)", "weight": weight])
        default:
            count("crush weight changed", "osd.\(osd)")
            let weight = ["0.5", "1", "2", "4"].randomElement(using: &random) ?? "1"
            administrator.command("osd crush reweight", ["name": "osd.\(osd)", "weight": weight])
        }
        run(milliseconds: UInt64.random(in: 0...2000, using: &random))
    }

    /// Raises `pg_num`: some or all PGs are split, and the monitor raises `pgp_num` when all are clean. Or lowers it:
    /// PGs are placed together, paused, and merged as soon as all are clean.
    private func changePGCount() throws {
        guard let now = administrator.map?.pools[Self.pool]?.groupCount else { return }
        var next = UInt32.random(in: 1...max(1, now - 1), using: &random)
        if now < Self.maxPGs, Bool.random(using: &random) {
            next = now + UInt32.random(in: 1...now, using: &random)
        }
        if next > now, mayTakeCopies, Bool.random(using: &random) {
            // Meanwhile, an OSD that was down recovers what it missed.
            killRunning(anyOSD())
            run(milliseconds: UInt64.random(in: 500...3000, using: &random))
            try startAllDaemons(likely: false)
            run(milliseconds: UInt64.random(in: 5...300, using: &random))
        }
        count(next > now ? "pg_num raised" : "pg_num lowered", "to \(next)")
        administrator.command("osd pool set", ["pool": "rbd", "var": "pg_num", "val": "\(next)"])
        run(milliseconds: UInt64.random(in: 0...2000, using: &random))
    }

    /// A disk loses bits of its data, while the others have all of it.
    func injectBitRot() throws {
        guard !mayHaveSingleCopy, try waitUntilClean() else { return }
        let index = rottingDisk ?? anyOSD()
        guard let disk = disks[index] else { return }
        rottingDisk = index
        // A write may reach only this disk. Without salvage, its object then has no good copy.
        guard level.supports(.lostBlocks) || !isWorking else { return }
        for _ in 0..<20 where disk.device.rot(behind: disk.options.dataStart, using: &random) {
            count("bit rot", "osd.\(index)")
        }
    }

    /// Other users take all the space of a disk's file system for a while.
    func fillDisk() throws {
        guard let disk = disks[anyOSD()] else { return }
        count("disk full", "\(disk.identity.osd)")
        disk.device.isOutOfSpace = true
        events.after(UInt64.random(in: 1_000_000...10_000_000, using: &random)) { disk.device.isOutOfSpace = false }
    }

    // MARK: Adding and removing OSDs

    /// Repeats a command until it succeeds; nil when it is refused permanently.
    func send(_ words: String, _ arguments: [String: String], timeout: UInt64 = 30) -> CommandReply? {
        var refusal = "no answer"
        defer { lastRefusal = refusal }
        for _ in 0..<40 {
            let number = administrator.command(words, arguments)
            var reply: CommandReply?
            let isAnswered = run(seconds: timeout) {
                reply = reply ?? administrator.takeReply(number)
                return reply != nil
            }
            guard isAnswered, let reply else { return nil }
            if reply.errno == 0 { return reply }
            refusal = reply.message
            run(milliseconds: 500)
        }
        return nil
    }

    /// Stops the faults until every PG is clean: only then may a copy be removed permanently. False when the PGs do not
    /// become clean.
    func waitUntilClean() throws -> Bool {
        areDisksFast = true
        defer { areDisksFast = false }
        endSickness()
        try startAllDaemons(likely: false)
        network.unblockAll()
        for disk in disks { disk?.device.isOutOfSpace = false }
        return run(seconds: 8) { isClean }
    }

    /// Registers a new disk and starts its OSD.
    private func register(host: String) throws {
        let store = newStoreID()
        // The timeout outlasts a network outage. A command that ran after it would add an OSD without a disk.
        guard
            let reply = send("osd new", ["uuid": "\(store)", "host": host, "weight": "1"], timeout: 180),
            let number = Int(String(decoding: reply.output.array, as: UTF8.self)), number < Self.limit
        else { return }
        precondition(disks[number] == nil, "osd.\(number) is given twice")
        disks[number] = try newDisk(OSDID(Int32(number)), store, machine: host)
        try startOSD(number)
    }

    /// A disk has failed, and a new one replaces it.
    func replaceDisk() throws {
        guard try waitUntilClean() else { return }
        // With one parity shard, a disk that loses bits is the only one that may fail.
        let index = (erasure?.parityShards == 1 ? rottingDisk : nil) ?? anyOSD()
        count("disk replaced", "osd.\(index)")
        killOSD(index)
        disks[index] = nil
        renamedHosts[index] = nil
        if rottingDisk == index { rottingDisk = nil }
        run(milliseconds: UInt64.random(in: 0...4000, using: &random))
        try purge(index)
        run(milliseconds: UInt64.random(in: 0...4000, using: &random))
        try register(host: "host\(index)")
    }

    private func purge(_ index: Int) throws {
        guard send("osd purge", ["ids": "\(index)", "yes-i-really-mean-it": "true"]) != nil else {
            throw SimulationError(description: "osd.\(index) cannot be purged: \(lastRefusal)")
        }
    }

    func addOSD() throws {
        // An answer that arrives after the faults would add an OSD without a disk, since nothing waits for it any more.
        guard monitors.allSatisfy({ $0 != nil }), disks.contains(where: { $0 == nil }) else { return }
        count("osd added")
        try register(host: "host\(faults["osd added", default: 0] + 10)")
    }

    /// The machine of an OSD starts again with another name.
    private func renameHost() throws {
        let index = anyOSD(), osd = OSDID(Int32(index))
        // The monitors have to know the old name.
        guard let disk = disks[index], let map = administrator.map, map.osds[osd]?.machine == disk.machine,
            let host = map.crush.parents(of: ItemID(osd)).first, host.name == disk.machine
        else { return }
        disk.machine = "host\(index)-\(events.now)"
        renamedHosts[index] = host.id
        count("host renamed", "\(host.name) to \(disk.machine)")
        killOSD(index)
        try startOSD(index)
    }

    /// Restores the disk of an OSD to an earlier state. The first call only saves that state.
    private func rollBackDisk() throws {
        guard let backup, let disk = disks[Int(backup.identity.osd.rawValue)], disk.identity == backup.identity else {
            self.backup = disks[anyOSD()].map { SimulatedDisk(copying: $0) }
            return
        }
        let osd = disk.identity.osd, index = Int(osd.rawValue)
        guard rottingDisk == nil, try waitUntilClean() else { return }
        // The monitors must have a report of the newest writes. They cannot recognise a state that is newer than the
        // last report.
        isWorking = false
        defer { isWorking = true }
        run(milliseconds: 4000)
        guard let end = osds[index]?.store.journalEnd else { return }
        killOSD(index)
        guard run(seconds: 30, until: { administrator.map?.isUp(osd) == false }) else { return }
        count("disk set back", "\(osd)")
        backup.machine = disk.machine
        disks[index] = backup
        self.backup = nil
        try startOSD(index)
        let isOlder = osds[index].map { $0.store.journalEnd < end } ?? false
        guard run(seconds: 30, until: { administrator.map?.isUp(osd) == true }), isOlder else { return }
        guard let record = administrator.map?.osds[osd], record.setBackAt == record.upFrom else {
            throw SimulationError(description: "nobody noticed that the disk of \(osd) was set back")
        }
    }

    /// An OSD is emptied and removed.
    private func removeOSD() throws {
        guard existing.count > poolSize, try waitUntilClean() else { return }
        let index = anyOSD()
        let osd = OSDID(Int32(index))
        guard send("osd out", ["ids": "\(index)"]) != nil else { return }
        let isEmpty = run(seconds: 10) {
            isClean && administrator.map?.osds[osd]?.isIn == false && !serves(osd)
        }
        guard isEmpty else { return }
        count("osd removed", "osd.\(index)")
        killOSD(index)
        disks[index] = nil
        renamedHosts[index] = nil
        if rottingDisk == index { rottingDisk = nil }
        try purge(index)
    }

    private func serves(_ osd: OSDID) -> Bool {
        guard let map = administrator.map, let pool = map.pools[Self.pool] else { return true }
        return map.placements(of: pool).contains { $0.acting.contains(osd) || $0.up.contains(osd) }
    }
}

/// Why a run cannot continue.
struct SimulationError: Error, CustomStringConvertible {
    let description: String
}
