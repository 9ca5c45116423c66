import Authentication
import ClusterMap
import Protocol
import SecureTransport
import Wire

/// Tickets for OSDs, and the keys that seal them.
extension MonitorCore {
    /// The ticket renewal interval in seconds. Tickets are valid for at least twice as long.
    private static var renewal: UInt32 { UInt32(ServiceKeys.period / 2) }

    /// Answers a request for tickets, and remembers the session. It gets new tickets when the keys rotate, and when
    /// authentication is switched on or off.
    func grantTickets(to id: SessionID) {
        guard let peer = sessions[id]?.peer else { return }
        sessions.markHasKey(id)
        process.send(.tickets(makeTicketGrant(for: peer)), to: id)
    }

    /// Grants tickets to some of the sessions that wait for new ones, so that other work can continue in between. Their
    /// old tickets are valid for long enough.
    func grantPendingTickets() {
        for id in sessions.takeAwaitingTickets(MonitorBounds.ticketsPerTick) { grantTickets(to: id) }
    }

    private func makeTicketGrant(for peer: MonitorPeer) -> TicketGrant {
        var grant = TicketGrant(
            isRequired: records.requiresAuth, label: .empty, secret: .empty, serviceKeys: .empty, renewal: Self.renewal
        )
        guard let keys = records.serviceKeys, let entry = entity(of: peer) else { return grant }
        let capabilities = Capabilities(words: entry.capabilities)
        guard let secret = Secret(process.unguessable(Secret.standardSize)) else {
            preconditionFailure("a secret of \(Secret.standardSize) bytes")
        }
        let ticket = Ticket(entity: entry.name, capability: capabilities.texts[.osd] ?? "", secret: secret)
        grant.label = ticket.sealed(for: .osd, keys, nonce: process.unguessable(AESGCM.nonceSize))
        grant.secret = secret.bytes
        if peer.osd != nil, capabilities.allowsMonitor(.serve) { grant.serviceKeys = keys.encoded }
        return grant
    }

    /// The entity of a peer: the one that it has authenticated as, or else the OSD that it claims to be. An
    /// unauthenticated session may be older than the requirement for keys.
    private func entity(of peer: MonitorPeer) -> Keyring.Entry? {
        if let authenticatedPeer = peer.authenticatedPeer {
            return EntityName(authenticatedPeer.entity).flatMap { records.entity($0) }
        }
        return peer.osd.flatMap { records.entity(.osd($0.rawValue)) }
    }

    /// Sends an OSD its key, unless the OSD cannot receive keys or has confirmed it already. This happens only while
    /// authentication is not required: until then, every connection comes from this host.
    func sendKey(to id: SessionID) {
        guard !records.requiresAuth, let session = sessions[id], let osd = session.peer.osd, session.takesKey,
            !session.hasKey,
            let entry = records.entity(.osd(osd.rawValue))
        else { return }
        process.send(.keyring(Keyring([entry]).text), to: id)
    }

    /// Sends an OSD its rotated key. The old key would no longer be accepted.
    func sendKey(changedBy change: RecordChange, _ before: MonitorRecords) {
        guard let osd = MonitorRecords.osd(ofKey: change.key), before[change.key] != nil, change.value != nil,
            watch.reports[osd]?.statistics.changesKey == true
        else { return }
        for id in sessions.withKey where sessions[id]?.peer.osd == osd {
            sendNewKey(.osd(osd.rawValue), to: id)
        }
    }

    /// Reacts to changed records.
    func handleRecordChanges(_ before: MonitorRecords) {
        let haveRotated = before[MonitorRecords.serviceKeys] != records[MonitorRecords.serviceKeys]
        if haveRotated { renewal.lastRotation = process.nowMilliseconds }
        // New keys are announced immediately, too. So no client is left with a ticket that others cannot open, however
        // the clock jumps.
        if haveRotated || before.requiresAuth != records.requiresAuth {
            sessions.queueTicketRenewals()
            grantPendingTickets()
        }
        // The ticket keys are created when authentication is prepared, together with the keys of OSDs.
        if before[MonitorRecords.serviceKeys] == nil, records[MonitorRecords.serviceKeys] != nil {
            for id in sessions.osds { sendKey(to: id) }
        }
    }

    /// True when the ticket keys must rotate.
    var areServiceKeysDue: Bool {
        guard let keys = records.serviceKeys else { return false }
        return keys.isDue(now: process.wallSeconds) || isNextRotationDue
    }

    func prepareServiceKeys(_ draft: inout MapDraft) {
        guard var keys = draft.records.serviceKeys, areServiceKeysDue else { return }
        draft.countRotation()
        // Invitations are valid for one rotation period.
        draft.removeExpiredInvitations(at: view.clocks.lowerBound)
        keys.rotate(view.newSecret(), now: process.wallSeconds)
        draft.setRecord(MonitorRecords.serviceKeys, to: keys.encoded)
    }
}
