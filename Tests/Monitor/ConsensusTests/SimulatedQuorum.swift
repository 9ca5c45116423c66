import Consensus
import Wire

/// A seeded simulation of `ConsensusCore`. The network loses, duplicates, delays and reorders messages. Disks are slow,
/// lose unflushed writes and fail. Clocks drift, and members come and go.
///
/// It checks throughout that no epoch has two values and that no read is older than an earlier answer. At the end, it
/// checks that every member has all decided epochs.
final class SimulatedQuorum {
    /// A rule that is broken on purpose. The checks must notice.
    enum Omission: CaseIterable {
        /// Promises do not reach the disk.
        case promises
        /// Accepted entries do not reach the disk.
        case accepted
        /// A new leader does not learn what others have accepted.
        case collect
        /// A member that has lost its disk keeps its number.
        case newNumber
        /// Clocks drift more than leases allow for.
        case evenClocks
        /// Members do not remember what others have promised.
        case memory
    }

    enum Rare: String, CaseIterable {
        case inherited, twoLeaders, sentEntries, changedMembers, lostDisk, refusedMembers, removedLeader, jump, heldUp,
            lostProposal, alone
        case restored, cloned, reminded, forgot
    }

    struct Finding: Error, CustomStringConvertible { var description: String }

    enum Event {
        case deliver(ConsensusMessage, from: MemberID, to: MemberID)
        case tick(MemberID, run: UInt64)
        case stored(MemberID, run: UInt64)
        case clients
        case fault
    }

    final class Host {
        var core: ConsensusCore?
        var disk: SimulatedDisk
        var run: UInt64 = 0
        /// The clock's drift in thousandths, and its offset in milliseconds.
        var drift = 0
        var offset: UInt64 = 0
        var heldUpUntil: UInt64 = 0
        var diskDelay: UInt64 = 500
        var lastFlush: UInt64 = 0
        /// Writes in flight, each with the disk's write count. They complete in this order, even if the process was
        /// paused.
        var writes: [(run: UInt64, write: ConsensusWrite, count: Int)] = []
        var proposed: (epoch: Epoch, number: UInt64)?
        var isGone = false
        /// A copy of its disk that is older than what others remember, and whether the host runs on such a copy.
        var saved: SimulatedDisk?
        var isRestored = false
        /// The member that this is a clone of.
        var original: MemberID?
        init(_ disk: SimulatedDisk) { self.disk = disk }
    }

    let seed: UInt64
    let omission: Omission?
    var random: SeededGenerator
    var events = EventQueue<Event>()
    /// Indexed by member number; index 0 is unused.
    var hosts: [Host] = []
    var cut: Set<[MemberID]> = []
    var loss = 0
    /// What was decided, from epoch 1 on.
    private(set) var chosen = [Entry(value: Bytes(repeating: 0, count: 8))]
    private(set) var members: Members
    /// The number of epochs decided since the membership changed. One proves that a majority of the new members is up
    /// to date.
    private(set) var sinceChange = 1
    /// The newest epoch that was reported to a client.
    private var answered = Epoch.none
    private(set) var rare: [Rare: Int] = [:]
    private var lastNumber: UInt64 = 0
    private var nextRun: UInt64 = 0
    /// Some clocks jump, so leases guarantee nothing.
    let hasLyingClocks: Bool
    var isQuiet = false
    /// No more entries are proposed.
    private var hasEnded = false
    private(set) var steps = 0

    init(seed: UInt64, omission: Omission? = nil) {
        self.seed = seed
        self.omission = omission
        random = SeededGenerator(seed: seed)
        hasLyingClocks = omission == nil && seed % 4 == 3
        let count = [1, 3, 3, 5, 3, 5, 7, 3][Int(seed / 4 % 8)]
        members = Members((1...count).map { MemberID(UInt32($0)) })!
        let empty = SimulatedDisk(first: chosen[0])
        hosts = [Host(empty)]
        for _ in members.ids { hosts.append(Host(SimulatedDisk(first: chosen[0], members: members))) }
        for _ in 0..<3 { hosts.append(Host(empty)) }
        for id in 1..<hosts.count { start(MemberID(UInt32(id))) }
        events.after(1000, .clients)
        events.after(3_000_000, .fault)
    }

    func occurred(_ branch: Rare) { rare[branch, default: 0] += 1 }

    // MARK: Processes

    func host(_ id: MemberID) -> Host { hosts[Int(id.rawValue)] }
    var ids: [MemberID] { all.filter { host($0).original == nil } }
    /// Includes clones.
    private var all: [MemberID] { (1..<hosts.count).map { MemberID(UInt32($0)) }.filter { !host($0).isGone } }
    /// The member that a host runs as.
    private func member(_ hostID: MemberID) -> MemberID { host(hostID).original ?? hostID }

    func start(_ id: MemberID) {
        let host = host(id), drift = omission == .evenClocks ? 700 : 24
        guard host.core == nil, !host.isGone else { return }
        nextRun += 1
        host.run = nextRun
        host.drift = Int.random(in: -drift...drift, using: &random)
        host.offset = UInt64.random(in: 0...100_000, using: &random)
        host.lastFlush = events.now
        host.proposed = nil
        host.core = ConsensusCore(
            me: member(id), incarnation: host.run, state: host.disk.newest.state, now: clock(host))
        for other in ids where host.disk.newest.state.members == nil { host.core?.addContact(other) }
        events.after(UInt64.random(in: 0...300_000, using: &random), .tick(id, run: host.run))
    }

    func stop(_ id: MemberID) {
        guard host(id).core != nil else { return }
        host(id).core = nil
        host(id).disk.cutPower(using: &random)
    }

    /// Destroys a member's disk, and starts a replacement.
    func loseDisk(_ id: MemberID) {
        stop(id)
        occurred(.lostDisk)
        if omission == .newNumber {
            host(id).disk = SimulatedDisk(first: chosen[0], members: members)
            return start(id)
        }
        host(id).isGone = true
        hosts.append(Host(SimulatedDisk(first: chosen[0])))
        start(MemberID(UInt32(hosts.count - 1)))
    }

    /// Rolls a member's disk back to an older copy, or starts a clone with that copy next to it.
    func restore(_ id: MemberID, asClone: Bool) {
        guard let saved = host(id).saved else { return }
        // Members remember only the promises that they have heard of, so the copy must be older than those.
        let others = members.ids.filter { $0 != id && !host($0).isGone }
        guard
            others.allSatisfy({
                host($0).disk.durable.state.peerWatermarks[id].map { saved.word.isBehind($0) } ?? false
            })
        else {
            return
        }
        if asClone {
            occurred(.cloned)
            let clone = Host(saved)
            clone.original = id
            hosts.append(clone)
            return start(MemberID(UInt32(hosts.count - 1)))
        }
        occurred(.restored)
        stop(id)
        host(id).disk = saved
        host(id).writes = []
        host(id).isRestored = true
        start(id)
    }

    /// Handles a member that has detected that its disk has lost promises.
    private func isRolledBack(_ id: MemberID) {
        occurred(.forgot)
        guard host(id).original == nil else {
            stop(id)
            host(id).isGone = true
            return
        }
        loseDisk(id)
    }

    func clock(_ host: Host) -> UInt64 { host.offset + events.now / 1000 * UInt64(1000 + host.drift) / 1000 }

    // MARK: Time

    func run(until end: UInt64) throws {
        while events.now < end, let event = events.next() {
            steps += 1
            try handle(event)
        }
    }

    private func handle(_ event: Event) throws {
        switch event {
        case .deliver(let message, let from, let to):
            guard !isLate(to, event), !cut.contains([from, to]) else { return }
            if let reminder = host(to).core?.rollbackNotice(to: message, from: member(from)), omission != .memory {
                occurred(.reminded)
                return events.after(1000, .deliver(reminder, from: to, to: from))
            }
            try on(to) { try $0.receive(message, from: member(from), now: $1) }
        case .tick(let id, let run):
            guard host(id).run == run, host(id).core != nil, !isLate(id, event) else { return }
            try on(id) { $0.tick(now: $1) }
            if host(id).core?.isRolledBack == true { return isRolledBack(id) }
            events.after(UInt64.random(in: 90_000...110_000, using: &random), .tick(id, run: run))
        case .stored(let id, let run):
            guard host(id).run == run, host(id).core != nil, !isLate(id, event) else { return }
            host(id).writes.removeAll { $0.run != run }
            let oldest = host(id).writes.removeFirst()
            host(id).disk.flush(oldest.count)
            try on(id) { $0.stored(oldest.write, now: $1) }
        case .clients:
            try clients()
            events.after(UInt64.random(in: 2000...60_000, using: &random), .clients)
        case .fault:
            if !isQuiet { try fault() }
            events.after(UInt64.random(in: 50_000...1_500_000, using: &random), .fault)
        }
    }

    /// Defers an event for a paused process until the process resumes.
    private func isLate(_ id: MemberID, _ event: Event) -> Bool {
        guard host(id).heldUpUntil > events.now else { return false }
        events.after(host(id).heldUpUntil - events.now, event)
        return true
    }

    private func on(_ id: MemberID, _ body: (inout ConsensusCore, UInt64) throws -> [ConsensusAction]) throws {
        let host = host(id)
        guard host.core != nil else { return }
        let actions = try body(&host.core!, clock(host))
        for action in actions { try perform(action, at: id, host) }
    }

    private func perform(_ action: ConsensusAction, at id: MemberID, _ host: Host) throws {
        switch action {
        case .send(let message, let to):
            // The other checks miss a forgotten promise, even in a thousand seeds.
            if case .promise(let ballot, _, _) = message, host.disk.word.promised < ballot {
                throw Finding(description: "member \(id) promises \(ballot) before its disk has that")
            }
            send(message, from: id, to: to)
        case .persist(let write):
            let isForgotten =
                switch write.record {
                case .promise: omission == .promises
                case .accept: omission == .accepted
                }
            if !isForgotten { host.disk.write(.record(write.record, words: write.peerWatermarks)) }
            let delay = UInt64.random(in: host.diskDelay / 2...host.diskDelay * 2, using: &random)
            host.lastFlush = max(host.lastFlush, events.now + delay)
            host.writes.append((host.run, write, host.disk.count))
            events.after(host.lastFlush - events.now, .stored(id, run: host.run))
        case .commit(let epoch, let entry):
            host.disk.write(.commit(entry))
            try decided(epoch, entry, at: id, host)
        case .sendEntries(let epoch, let to):
            occurred(.sentEntries)
            let content = host.disk.newest
            let message = ConsensusMessage.entries(after: epoch, until: content.state.committed) {
                content.log[Int($0.rawValue) - 1]
            }
            send(message, from: id, to: to)
        }
    }

    private func send(_ message: ConsensusMessage, from: MemberID, to: MemberID) {
        var message = message
        if random.chance(1, in: 32) { message = try! ConsensusMessage(decoding: message.encoded) }
        // The watermarks would reveal what is forgotten on purpose.
        if case .beat(var beat) = message, omission != nil {
            if omission != .memory { beat.watermark = nil }
            beat.receiverWatermark = nil
            message = .beat(beat)
        }
        if case .promise(let ballot, let committed, let accepted) = message {
            if accepted != nil { occurred(.inherited) }
            if omission == .collect { message = .promise(ballot, committed: committed, accepted: nil) }
        }
        repeat {
            if random.chance(loss, in: 100) { continue }
            // Most messages are fast, but some are overtaken by many others.
            let delay = random.chance(1, in: 20) ? 400_000 : 2000 as UInt64
            for hostID in all where member(hostID) == to {
                events.after(UInt64.random(in: 50...delay, using: &random), .deliver(message, from: from, to: hostID))
            }
        } while random.chance(1, in: 40)
    }

    // MARK: Checks

    private func decided(_ epoch: Epoch, _ entry: Entry, at id: MemberID, _ host: Host) throws {
        let index = Int(epoch.rawValue) - 1
        if index < chosen.count {
            guard chosen[index] == entry else {
                throw Finding(
                    description: "epoch \(epoch) is \(SimulatedDisk.number(entry.value)) at member \(id), "
                        + "and was \(SimulatedDisk.number(chosen[index].value))")
            }
        } else {
            guard index == chosen.count else { throw Finding(description: "epoch \(epoch) came before \(index)") }
            chosen.append(entry)
            sinceChange += 1
            if let new = entry.members {
                occurred(.changedMembers)
                if new.ids.count == 1 { occurred(.alone) }
                if !new.contains(id) { occurred(.removedLeader) }
                members = new
                sinceChange = 0
            }
        }
        guard let proposed = host.proposed, proposed.epoch == epoch else { return }
        host.proposed = nil
        if proposed.number == SimulatedDisk.number(entry.value) {
            // The client gets its reply.
            answered = max(answered, epoch)
        } else {
            occurred(.lostProposal)
        }
    }

    private func clients() throws {
        let leaders = ids.filter { host($0).core?.leader == $0 }
        if leaders.count > 1 { occurred(.twoLeaders) }
        for id in leaders where !hasEnded && host(id).core?.mayPropose == true && random.chance(2, in: 3) {
            try propose(at: id, nil)
        }
        for _ in 0..<2 {
            let id = all.randomElement(using: &random)!, host = host(id)
            guard let core = host.core, host.heldUpUntil <= events.now else { continue }
            let committed = core.state.committed
            guard core.mayRead(now: clock(host)) else { continue }
            guard committed >= answered || hasLyingClocks else {
                throw Finding(
                    description: "member \(id) answers with epoch \(committed) after \(answered) was answered")
            }
            answered = max(answered, committed)
        }
    }

    func propose(at id: MemberID, _ members: Members?) throws {
        lastNumber += 1
        let entry = Entry(value: Bytes.encoding(capacity: 8) { $0.writeU64(lastNumber) }, members: members)
        let host = host(id), number = lastNumber
        guard host.heldUpUntil <= events.now, let core = host.core else { return }
        do throws(ConsensusRefusal) {
            let epoch = core.state.committed.next
            let actions = try host.core!.propose(entry, now: clock(host))
            host.proposed = (epoch, number)
            for action in actions { try! perform(action, at: id, host) }
        } catch {
            if case .wouldStop = error { occurred(.refusedMembers) }
        }
    }

    /// Ends all faults. From then on, the quorum must make progress, and all members must learn all epochs.
    func heal() {
        isQuiet = true
        cut = []
        loss = 0
        for id in ids {
            host(id).diskDelay = 500
            host(id).heldUpUntil = 0
            start(id)
        }
    }

    func check() throws {
        heal()
        let before = chosen.count
        try run(until: events.now + 12_000_000)
        guard chosen.count > before else {
            throw Finding(
                description: "nothing is decided any more after epoch \(before) by \(members.ids): \(view)\n"
                    + members.ids.compactMap { host($0).core.map { "\($0)" } }.joined(separator: "\n"))
        }
        hasEnded = true
        try run(until: events.now + 3_000_000)
        for id in members.ids where !host(id).isGone {
            let content = host(id).disk.newest
            guard content.state.committed.rawValue == chosen.count else {
                throw Finding(
                    description: "member \(id) stays at epoch \(content.state.committed) of \(chosen.count): \(view)\n"
                        + "\(host(id).core.map { "\($0)" } ?? "")")
            }
            let history = chosen.prefix(Int(content.state.committed.rawValue)).map { SimulatedDisk.number($0.value) }
            guard content.history == history else {
                throw Finding(description: "member \(id) has another history")
            }
        }
    }

    var view: String {
        ids.map { id in
            let core = host(id).core
            return "\(id): epoch \(core?.state.committed ?? .none), promised \(core?.state.promised ?? .none), "
                + "leader \(core?.leader.map(\.description) ?? "none")"
        }.joined(separator: "; ")
    }
}
