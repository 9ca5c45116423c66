import Consensus
import Wire

extension SimulatedQuorum {
    func fault() throws {
        let id = ids.randomElement(using: &random)!, host = host(id)
        switch Int.random(in: 0..<18, using: &random) {
        case 0, 1: stop(id)
        case 2:
            for id in ids { start(id) }
        case 3:
            // Power fails for all.
            for id in ids { stop(id) }
            for id in ids { start(id) }
        case 4, 5:
            // Links are often cut in one direction only.
            for _ in 0..<3 { cut.insert([id, ids.randomElement(using: &random)!]) }
        case 6: cut = []
        case 7:
            for other in ids {
                cut.insert([id, other])
                cut.insert([other, id])
            }
        case 8: loss = [0, 0, 5, 30].randomElement(using: &random)!
        case 9: host.diskDelay = [200, 5000, 400_000, 3_000_000].randomElement(using: &random)!
        case 10:
            occurred(.heldUp)
            host.heldUpUntil = events.now + UInt64.random(in: 100_000...4_000_000, using: &random)
        case 11 where hasLyingClocks:
            occurred(.jump)
            host.offset += UInt64.random(in: 0...10_000, using: &random)
        case 11, 12:
            // A disk may be lost if every epoch is also on another. With one lost disk at a time, every majority still
            // has each epoch.
            if mayLose(id) { loseDisk(id) }
        case 13, 14: host.saved = host.disk.copy
        case 15, 16: if mayLose(id) { restore(id, asClone: random.chance(1, in: 2)) }
        default: try changeMembers()
        }
        // A member that has lost its disk is replaced soon.
        if members.ids.contains(where: { self.host($0).isGone }) { try changeMembers() }
    }

    /// True if this member's disk can be lost without losing a decided epoch.
    private func mayLose(_ id: MemberID) -> Bool {
        let lost = members.ids.filter { host($0).isGone || host($0).isRestored }
        return members.contains(id) && members.ids.count > 2 && lost.isEmpty && sinceChange > 0
    }

    private func changeMembers() throws {
        guard let leader = ids.first(where: { host($0).core?.mayPropose == true }) else { return }
        let count = [1, 3, 3, 3, 5, 5, 7].randomElement(using: &random)!
        let alive = ids.shuffled(using: &random)
        let kept = alive.filter { members.contains($0) }, new = alive.filter { !members.contains($0) }
        let candidates = random.chance(1, in: 3) ? alive : kept + new
        guard let next = Members(candidates.prefix(count)), next != members else { return }
        try propose(at: leader, next)
    }
}
