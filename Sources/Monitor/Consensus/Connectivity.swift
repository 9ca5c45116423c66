import Wire

/// Tracks the peers' last heartbeats and link quality, and chooses a leader from them.
///
/// A link's quality is that of its worse direction, as reported by both ends. A member's election score, its claim, is
/// the quality of the worst link that it needs for a majority. So a flapping link does not lower the score while the
/// other links reach a majority. Each member announces its own claim, so all members that hear the best claim choose
/// the same leader. On a tie, the lower ID wins.
struct Connectivity {
    /// A peer from which a heartbeat has arrived.
    struct Neighbour {
        /// The peer's last heartbeat.
        var heartbeat: QuorumHeartbeat
        /// When the last heartbeat arrived.
        var heardAt: UInt64
        /// The share of recent time in which the peer was heard, in thousandths.
        var score: Int = 1000
        /// The local time from which the peer's latest lease for this incarnation counts.
        var grantedAt: UInt64?
    }

    let me: MemberID
    let times: ConsensusTimes
    private(set) var neighbours: [MemberID: Neighbour] = [:]
    /// Members that get heartbeats although they were never heard. A new member starts with these.
    private(set) var contacts: Set<MemberID> = []

    init(me: MemberID, times: ConsensusTimes) {
        self.me = me
        self.times = times
    }

    subscript(member: MemberID) -> Neighbour? { neighbours[member] }

    mutating func update(_ member: MemberID, _ change: (inout Neighbour) -> Void) {
        if neighbours[member] != nil { change(&neighbours[member]!) }
    }

    mutating func addContact(_ member: MemberID) {
        if member != me, contacts.count < ConsensusLimits.nonMembers { contacts.insert(member) }
    }

    /// Records a heartbeat. False if it is older than the last one, or exceeds the limit on non-members.
    mutating func record(_ beat: QuorumHeartbeat, from member: MemberID, _ members: Members?, now: UInt64) -> Bool {
        guard var known = neighbours[member] else {
            let strangers = neighbours.keys.count { members?.contains($0) != true }
            guard members?.contains(member) == true || strangers < ConsensusLimits.nonMembers else { return false }
            neighbours[member] = Neighbour(heartbeat: beat, heardAt: now)
            return true
        }
        // Accept an older heartbeat after a long silence: the last one recorded cannot have been genuine.
        guard
            known.heartbeat.sent.incarnation != beat.sent.incarnation || known.heartbeat.sent.time <= beat.sent.time
                || !isReachable(member, now: now)
        else { return false }
        known.heartbeat = beat
        known.heardAt = now
        neighbours[member] = known
        return true
    }

    /// Called once per heartbeat interval. Updates the scores, and forgets non-members that are gone.
    mutating func updateScores(_ members: Members?, now: UInt64) {
        for (member, neighbour) in neighbours {
            let isHeard = now - neighbour.heardAt <= times.heartbeatInterval * 2
            if members?.contains(member) != true, !isReachable(member, now: now) {
                neighbours[member] = nil
                continue
            }
            // Move the score an eighth of the way to 0 or 1000, rounded up so that it gets there.
            let step = isHeard ? (1000 - neighbour.score + 7) / 8 : -(neighbour.score + 7) / 8
            neighbours[member]?.score += step
        }
    }

    /// The members that get heartbeats.
    func heartbeatTargets(_ members: Members?) -> [MemberID] {
        Set(members?.ids ?? []).union(contacts).union(neighbours.keys).subtracting([me]).sorted()
    }

    // MARK: Links

    func isReachable(_ member: MemberID, now: UInt64) -> Bool {
        neighbours[member].map { now - $0.heardAt <= times.heartbeatTimeout } ?? false
    }

    /// The quality of the link with a member, in thousandths; nil unless both hear each other.
    func linkQuality(with member: MemberID, now: UInt64) -> Int? {
        guard isReachable(member, now: now), let neighbour = neighbours[member],
            let back = neighbour.heartbeat.linkScores.first(where: { $0.member == me })
        else { return nil }
        return min(neighbour.score, Int(back.score))
    }

    func linkScores(now: UInt64) -> [QuorumHeartbeat.LinkScore] {
        neighbours.keys.sorted().filter { isReachable($0, now: now) }.map {
            QuorumHeartbeat.LinkScore(member: $0, score: UInt16(neighbours[$0]!.score))
        }
    }

    // MARK: Leader choice

    /// This member's election score: how well it is connected with a majority. The steps are coarse, so that member IDs
    /// decide between small differences. 0 if it is not connected, or must first catch up.
    func electionScore(_ members: Members?, committed: Epoch, now: UInt64) -> UInt8 {
        guard let members, members.contains(me) else { return 0 }
        var links: [Int] = []
        for member in members.ids where member != me {
            guard let link = linkQuality(with: member, now: now) else { continue }
            if neighbours[member]!.heartbeat.committed > committed { return 0 }
            links.append(link)
        }
        guard links.count >= members.majority - 1 else { return 0 }
        links.sort(by: >)
        return UInt8(1 + (members.majority == 1 ? 1000 : links[members.majority - 2]) / 250)
    }

    /// The member that should lead, among this one and those connected with it.
    func bestCandidate(_ members: Members?, claim: UInt8, now: UInt64) -> MemberID? {
        var best = claim > 0 ? (claim: claim, member: me) : nil
        for member in members?.ids ?? [] where member != me && linkQuality(with: member, now: now) != nil {
            let claim = neighbours[member]!.heartbeat.claim
            guard claim > 0 else { continue }
            if let other = best, other.claim > claim || (other.claim == claim && other.member < member) { continue }
            best = (claim, member)
        }
        return best?.member
    }

    /// True when a majority wants this member to lead.
    func isChosenAsLeader(_ members: Members, now: UInt64) -> Bool {
        members.isMajority {
            $0 == me || (linkQuality(with: $0, now: now) != nil && neighbours[$0]!.heartbeat.choice == me)
        }
    }
}
