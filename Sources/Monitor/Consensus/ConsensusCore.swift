import Wire

/// A member of a quorum as a state machine: election, agreement on one epoch after another, leases for reads, catching
/// up.
///
/// Events come with the time of the member's monotonic clock, and each call returns the actions to perform. The members
/// choose a leader by how well they hear each other (`Connectivity`). This only determines when a member tries to lead:
/// promises and ballots alone make decisions safe. `docs/internals/monitors.md` has the invariants.
package struct ConsensusCore: Sendable {
    /// This member's ID.
    package let me: MemberID
    /// The persistent state. Changes reach the disk before another member hears of them.
    package internal(set) var state: ConsensusState
    /// False while this member's disk makes no progress. The member then stops leading, and no member chooses it.
    package var isFit = true
    /// For slow networks: the extra milliseconds that leader and followers wait for each other. No leader relies on
    /// this for reads, so members may have different values.
    package var electionDelay: UInt64 = 0
    let incarnation: UInt64
    let times: ConsensusTimes
    var now: UInt64
    var connectivity: Connectivity
    var leaderLease: LeaderLease
    /// The ballot of the leader that this member follows.
    var following: Ballot?
    var leading: Leadership?
    /// The watermark of what is durable on this member's disk.
    var watermark: PromiseWatermark
    /// The members that have acknowledged this incarnation. `higherWatermarkSince` lists the members that remember a
    /// higher watermark for us than our own, with the time when each first reported it.
    var confirmed: Set<MemberID> = []
    var higherWatermarkSince: [MemberID: UInt64] = [:]
    /// The deadline for the reply to the last request for entries.
    var fetchingUntil: UInt64 = 0
    private var lastHeartbeat: UInt64?
    private var writes: [ConsensusWrite.Record] = []
    private var loopbackMessages: [ConsensusMessage] = []
    var actions: [ConsensusAction] = []

    /// A lease granted to a leader: until it expires, this member votes for no other.
    struct LeaderLease {
        var until: UInt64
        /// Nil after startup: this member has forgotten the leases that it granted, so it votes for no leader at all.
        var leader: MemberID?
        var incarnation: UInt64 = 0
    }

    /// Creates a member from the state on its disk. `incarnation` must be unique.
    package init(
        me: MemberID, incarnation: UInt64, state: ConsensusState, times: ConsensusTimes = ConsensusTimes(), now: UInt64
    ) {
        ConsensusLimits.checkConsistency()
        precondition(me != MemberID(0), "member 0 is nobody")
        self.me = me
        self.incarnation = incarnation
        self.state = state
        self.times = times
        self.now = now
        connectivity = Connectivity(me: me, times: times)
        watermark = state.watermark
        // A sole voter cannot have given a lease to another leader.
        leaderLease = LeaderLease(until: state.members == Members(alone: me) ? now : now + times.leaderLease)
    }

    // MARK: Events

    /// Advances the time. Must be called at least every `ConsensusTimes.heartbeatInterval`.
    package mutating func tick(now: UInt64) -> [ConsensusAction] {
        processEvent(now) { core in
            if let last = core.lastHeartbeat, core.now - last < core.times.heartbeatInterval { return }
            core.lastHeartbeat = core.now
            core.connectivity.updateScores(core.state.members, now: core.now)
            core.confirmed.formIntersection(core.connectivity.neighbours.keys)
            core.higherWatermarkSince = core.higherWatermarkSince.filter { core.connectivity[$0.key] != nil }
            if core.leaderLease.until <= core.now { core.following = nil }
            core.considerLeading()
            core.resendRequests()
            core.catchUp()
            core.sendHeartbeats()
        }
    }

    /// Handles a message from a member, or from a future or former one. Throws, without any change, if the message has
    /// a ballot that no member can have reached: no other ballot could ever follow it.
    package mutating func receive(
        _ message: ConsensusMessage, from member: MemberID, now: UInt64
    ) throws(WireError) -> [ConsensusAction] {
        guard member != me else { return [] }
        guard message.round <= state.promised.round + ConsensusLimits.roundsAhead else {
            throw WireError("round \(message.round) of ballots, after round \(state.promised.round)")
        }
        return processEvent(now) { $0.handle(message, from: member) }
    }

    /// Handles a write that has become durable. Writes complete in the order in which they were requested.
    package mutating func stored(_ write: ConsensusWrite, now: UInt64) -> [ConsensusAction] {
        processEvent(now) { core in
            guard core.writes.first == write.record else {
                preconditionFailure("\(write.record) was not the oldest write")
            }
            core.writes.removeFirst()
            core.raiseWatermark(write.record)
            for outgoing in write.messagesAfterWrite { core.send(outgoing.message, to: outgoing.to) }
        }
    }

    /// Records that the owner has learned the result of the decided epochs up to `epoch`, without their entries. None of
    /// them may change the members.
    package mutating func skipDecided(through epoch: Epoch, now: UInt64) -> [ConsensusAction] {
        precondition(epoch > state.committed, "epoch \(epoch) is skipped after \(state.committed)")
        return processEvent(now) { core in
            // Another member has led in the meantime.
            if core.leading != nil { core.stopLeading() }
            (core.state.committed, core.state.accepted, core.fetchingUntil) = (epoch, nil, core.now)
            core.catchUp()
        }
    }

    /// Adds a member to send heartbeats to. This is how a new member finds the others.
    package mutating func addContact(_ member: MemberID) { connectivity.addContact(member) }

    /// Proposes a value for the next epoch. A `commit` action with the value means that it is decided. If `mayPropose`
    /// becomes true again before that, the value was dropped. If this member stops leading, the value may be decided
    /// later or never.
    package mutating func propose(_ entry: Entry, now: UInt64) throws(ConsensusRefusal) -> [ConsensusAction] {
        self.now = max(now, self.now)
        guard let leading, hasMajority else { throw .doesNotLead }
        guard leading.proposal == nil, inherited == nil, !isBehind else { throw .isBusy }
        guard entry.value.count <= ConsensusLimits.value else { throw .isTooLarge(entry.value.count) }
        if let members = entry.members {
            let missing = members.ids.filter { !isReady($0) }
            guard members.ids.count - missing.count >= members.majority else { throw .wouldStop(missing: missing) }
        }
        return processEvent(now) { $0.begin(entry, isInherited: false) }
    }

    // MARK: State

    /// True if this member may serve reads from its committed state: no member has served anything newer.
    package func mayRead(now: UInt64) -> Bool {
        guard let members = state.members, members.contains(me), leading != nil, let end = readsUntil else {
            return false
        }
        return end > now || members == Members(alone: me)
    }

    /// True if `propose` would accept a value.
    package var mayPropose: Bool {
        hasMajority && leading?.proposal == nil && inherited == nil && !isBehind
    }

    /// True while this member leads or tries to.
    package var isLeading: Bool { leading != nil }

    /// The leader, as far as this member knows.
    package var leader: MemberID? { hasMajority ? me : following?.member }

    // MARK: Turns

    private mutating func processEvent(_ now: UInt64, _ event: (inout ConsensusCore) -> Void) -> [ConsensusAction] {
        self.now = max(now, self.now)
        event(&self)
        repeat {
            while !loopbackMessages.isEmpty { handle(loopbackMessages.removeFirst(), from: me) }
            advanceProposal()
        } while !loopbackMessages.isEmpty
        checkInvariants()
        defer { actions = [] }
        return actions
    }

    private func checkInvariants() {
        precondition(state.accepted.map { $0.epoch == state.committed.next } ?? true, "accepted is no next epoch")
        precondition(state.accepted.map { $0.ballot <= state.promised } ?? true, "accepted against a promise")
        precondition(leading.map { $0.ballot <= state.promised } ?? true, "leads in a ballot that was never promised")
    }

    mutating func send(_ message: ConsensusMessage, to member: MemberID) {
        if member == me { loopbackMessages.append(message) } else { actions.append(.send(message, to: member)) }
    }

    mutating func persist(_ record: ConsensusWrite.Record, then messages: [ConsensusWrite.Outgoing]) {
        writes.append(record)
        actions.append(
            .persist(ConsensusWrite(record: record, peerWatermarks: state.peerWatermarks, messagesAfterWrite: messages))
        )
    }

    // MARK: The acceptor

    private mutating func handle(_ message: ConsensusMessage, from member: MemberID) {
        switch message {
        case .beat(let beat): handleHeartbeat(beat, from: member)
        case .collect(let ballot, let incarnation): promise(ballot, to: member, incarnation)
        case .promise(let ballot, let committed, let accepted):
            guard leading?.ballot == ballot, state.members?.contains(member) == true, trusts(member) else { return }
            let hadMajority = hasMajority
            leading?.promises[member] = Leadership.Promise(committed: committed, accepted: accepted)
            catchUp()
            // The followers reply to this heartbeat at once, and then this member may answer reads.
            if !hadMajority, hasMajority { sendHeartbeats() }
        case .begin(let proposal, let incarnation): accept(proposal, from: member, incarnation)
        case .accepted(let ballot, let epoch):
            guard leading?.ballot == ballot, leading?.proposal?.epoch == epoch else { return }
            leading?.proposal?.accepted.insert(member)
        case .fetch(let epoch):
            // Every log begins after the first epoch, which a member has from its creation.
            guard epoch > .none, epoch < state.committed else { return }
            actions.append(.sendEntries(after: epoch, to: member))
        case .entries(let epoch, let entries): commitDecidedEntries(entries, after: epoch)
        case .paused: break
        }
    }

    /// Whether this member is allowed to promise a ballot of that incarnation. False while a lease granted to another
    /// leader is valid, or while this member's own leader leases might be valid.
    private func mayPromise(to member: MemberID, _ incarnation: UInt64) -> Bool {
        if leading != nil, member != me, let end = leaseExpiry(for: times.lease), end > now { return false }
        return leaderLease.until <= now || (leaderLease.leader == member && leaderLease.incarnation == incarnation)
    }

    /// Promises a ballot if it is higher, unless another leader holds this member's lease. Returns true if the ballot
    /// is promised.
    private mutating func raisePromise(to ballot: Ballot, of member: MemberID, _ incarnation: UInt64) -> Bool {
        guard ballot.member == member, ballot >= state.promised, writes.count < ConsensusLimits.writes,
            trusts(member)
        else { return false }
        guard ballot > state.promised else { return true }
        guard mayPromise(to: member, incarnation) else { return false }
        if member != me { stopLeading() }
        state.promised = ballot
        following = nil
        return true
    }

    private mutating func promise(_ ballot: Ballot, to member: MemberID, _ incarnation: UInt64) {
        let isKnown = writes.contains(.promise(ballot))
        guard raisePromise(to: ballot, of: member, incarnation), !isKnown else { return }
        persist(.promise(ballot), then: [.init(message: myPromise, to: member)])
    }

    /// The promise message. It includes the last accepted proposal, because that may have been decided.
    var myPromise: ConsensusMessage {
        .promise(state.promised, committed: state.committed, accepted: state.accepted)
    }

    private mutating func accept(_ proposal: Accepted, from member: MemberID, _ incarnation: UInt64) {
        guard !writes.contains(.accept(proposal)), raisePromise(to: proposal.ballot, of: member, incarnation) else {
            return
        }
        guard proposal.epoch == state.committed.next else { return catchUp() }
        state.accepted = proposal
        persist(
            .accept(proposal), then: [.init(message: .accepted(proposal.ballot, proposal.epoch), to: member)])
    }

    // MARK: Heartbeats

    private mutating func handleHeartbeat(_ beat: QuorumHeartbeat, from member: MemberID) {
        guard connectivity.record(beat, from: member, state.members, now: now) else { return }
        recordWatermarks(beat, from: member)
        if let leading, beat.follows == leading.ballot, let echo = beat.echo, echo.incarnation == incarnation,
            echo.time <= now
        {
            connectivity.update(member) { $0.grantedAt = max($0.grantedAt ?? 0, echo.time) }
        }
        let before = following
        updateFollowedLeader(beat, from: member)
        if state.committed < beat.committed { catchUp() }
        considerLeading()
        // A new leader waits for this heartbeat.
        if let following, following != before { self.sendHeartbeats() }
    }

    private mutating func updateFollowedLeader(_ beat: QuorumHeartbeat, from leader: MemberID) {
        guard let ballot = beat.leads else {
            if following?.member == leader { following = nil }
            // The network is not at fault, so `electionDelay` does not apply.
            if leaderLease.leader == leader { leaderLease.until = min(leaderLease.until, now + times.leaderLease) }
            return
        }
        let isNew = ballot > state.promised
        guard raisePromise(to: ballot, of: leader, beat.sent.incarnation) else { return }
        if isNew { persist(.promise(ballot), then: [.init(message: myPromise, to: leader)]) }
        following = ballot
        leaderLease = LeaderLease(
            until: now + times.leaderLease + electionDelay, leader: leader, incarnation: beat.sent.incarnation)
        // In one ballot, there is only one value for an epoch.
        if let accepted = state.accepted, accepted.ballot == ballot, accepted.epoch <= beat.committed {
            commit(accepted.entry)
        }
    }

    /// Sends this member's state to all others.
    mutating func sendHeartbeats() {
        let claim =
            isFit && !isRolledBack ? connectivity.electionScore(state.members, committed: state.committed, now: now) : 0
        let heard = connectivity.linkScores(now: now)
        for member in connectivity.heartbeatTargets(state.members) {
            let echo = connectivity[member]?.heartbeat.sent
            var beat = QuorumHeartbeat(
                sent: Stamp(incarnation: incarnation, time: now), committed: state.committed, promised: state.promised)
            beat.echo = echo
            beat.leads = hasMajority ? leading?.ballot : nil
            beat.follows = following
            beat.claim = claim
            beat.choice = preferredLeader(claim: claim)
            beat.linkScores = heard
            beat.watermark = watermark
            beat.receiverWatermark = state.peerWatermarks[member]
            send(.beat(beat), to: member)
        }
    }

    /// The member that should lead: the current leader, as long as it holds this member's lease.
    func preferredLeader(claim: UInt8) -> MemberID? {
        if leading != nil { return me }
        if leaderLease.until > now, leaderLease.leader != me { return leaderLease.leader }
        return connectivity.bestCandidate(state.members, claim: claim, now: now)
    }
}
