import CephWire
import FileFormat
import FileStore
import FileWire
import Wire

/// Handles silent clients. A client stops trusting its cache one session timeout after its last renewal. The server can
/// then revoke caching rights without a confirmation, which makes the session stale. The client receives these
/// revocations before its session is renewed. Revoking write rights from a silent client needs an eviction.
extension MetadataCore {
    /// A silent client that blocks nobody is evicted after this time.
    private static let idleTimeout: UInt64 = 86_400_000

    /// The eviction timeout for a silent client that is stale, blocks others, or has no socket. A client without a
    /// socket has probably died, and would delay the next takeover.
    var staleTimeout: UInt64 { max(sessionTimeout, 300_000) }

    /// Blocklists a client, and then ends its session.
    func evict(_ session: Session, _ reason: String, then done: @escaping () -> Void = {}) {
        guard session.afterEviction == nil else { return session.afterEviction?.append(done) ?? () }
        environment.log("evicts \(session.name): \(reason)")
        session.afterEviction = [done]
        if let link = session.link { links.close(link) }
        environment.blocklist(CephAddress(session.record.address) ?? .blank) { [self] epoch in
            capabilities.raiseBarrier(to: epoch)
            scheduler.addTask { [self] in
                do { try endSession(session, isClean: false) } catch {
                    environment.fail("it cannot end a session: \(error)")
                }
            }
        }
    }

    /// Evicts the clients that somebody else has blocklisted.
    package func evictBlocklisted() {
        guard limits.omittedRule != .endBlocklistedSessions else { return }
        for session in sessions.sortedByID
        where CephAddress(session.record.address).map(environment.isBlocklisted) == true {
            if session.afterEviction == nil { evict(session, "it is blocklisted") }
        }
    }

    /// The time since the client's last message. It is 0 while the server does not read from the client.
    func silenceDuration(of session: Session) -> UInt64 {
        session.link.map { $0.isPaused ? 0 : now - $0.lastHeard } ?? 0
    }

    private func hasTimedOut(_ session: Session) -> Bool {
        silenceDuration(of: session)
            >= (limits.omittedRule == .awaitSessionTimeout ? sessionTimeout / 3 : sessionTimeout)
    }

    private func evictSilent(_ session: Session) {
        evict(session, "it has been silent for \(silenceDuration(of: session) / 1000) s")
    }

    /// Call it once a second.
    func checkSessions() {
        sessions.expireClosedTokens()
        // While the server itself is stalled, silence is not the clients' fault.
        if !store.hasLease || store.stallMilliseconds > 1000 { links.resetSilence() }
        let late = capabilities.revoking.filter { hasTimedOut($0.session) }
        for capability in late.sorted(by: { ($0.session.id, $0.inode) < ($1.session.id, $1.inode) }) {
            enforceRevocation(of: capability)
        }
        let lockHolders = Set(locks.awaitedClients)
        for session in sessions.sortedByID where session.afterEviction == nil {
            let blocksOthers = session.isStale || session.link?.connection == nil || lockHolders.contains(session.id)
            if awaitedClients.contains(session.id) {
                if now >= reconnectDeadline { evict(session, "it has not reconnected") }
            } else if silenceDuration(of: session) >= (blocksOthers ? staleTimeout : Self.idleTimeout) {
                evictSilent(session)
            } else if session.isStale {
                resumeIfCaughtUp(session)
            } else if session.inodes.count > capabilities.recallThreshold {
                var recall = SessionMessage(.recall)
                recall.capabilityLimit = UInt32(
                    max(capabilities.recallThreshold / 5 * 4, session.inodes.count - 50_000))
                links.send(recall.message, over: session.link)
            }
        }
    }

    /// Forces a revocation if the client has been silent for too long. The client is either marked as stale or evicted.
    func enforceRevocation(of capability: Capability) {
        let session = capability.session
        guard !capability.revoked.isEmpty, session.afterEviction == nil, hasTimedOut(session) else {
            return
        }
        let mayHaveChanges = capability.revoked.overlaps(.changing) && limits.omittedRule != .evictSilentWriters
        guard !mayHaveChanges, environment.level.supports(.staleSessions) else {
            return evictSilent(session)
        }
        if !session.isStale { setStale(true, session) }
        session.lastForcedRevocation = session.link?.queued ?? 0
        capabilities.confirm(capability, capability.granted, asOf: capability.sequence)
        capabilities.wakeWaiters(capability.inode)
    }

    /// Clears a session's stale flag once the client responds again and has received all forced revocations.
    private func resumeIfCaughtUp(_ session: Session) {
        guard let link = session.link, link.acknowledged >= session.lastForcedRevocation,
            silenceDuration(of: session) < sessionTimeout
        else { return }
        setStale(false, session)
        capabilities.scheduleGrantUpdate { $0.session === session && !$0.granted.isSuperset(of: $0.wanted) }
    }

    private func setStale(_ isStale: Bool, _ session: Session) {
        environment.log("\(session.name) " + (isStale ? "is silent, and loses the rights that others need" : "is back"))
        session.record.isStale = isStale ? true : nil
        do { try sessions.save(session) } catch {
            environment.fail("it cannot change a session: \(error)")
        }
    }
}
