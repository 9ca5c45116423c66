import ClusterMap
import Wire

/// Finds the client instances whose address is blocklisted.
///
/// PGs know clients only by their instance IDs, so the OSD records the session that each instance uses. The addresses
/// are kept after the session closes, because the instance may still have waiting requests and watches.
struct AddressFence {
    /// The source addresses of a session.
    private final class Origin {
        let addresses: [NumericAddress]
        /// The client instance that was recorded last, and in which generation.
        var lastRecorded: (client: UInt64, generation: Int) = (0, -1)
        /// Whether the origin is blocklisted, and the blocklist version for which that was computed.
        var verdict: (isBlocked: Bool, version: Int) = (false, -1)

        init(_ addresses: [NumericAddress]) { self.addresses = addresses }
    }

    private var entries: Set<BlockedAddress> = []
    private var version = 0
    private var sessions = NumberTable<Origin>()
    /// The client instances seen in this generation and in the previous one. A generation ends when it has too many
    /// instances.
    private var recent: [UInt64: Origin] = [:]
    private var older: [UInt64: Origin] = [:]
    private var generation = 0

    /// True while no address is blocklisted.
    var isEmpty: Bool { entries.isEmpty }

    /// Updates the entries from a new map.
    mutating func apply(_ map: OSDMap) {
        let next = Set(map.blockedAddresses.keys)
        guard next != entries else { return }
        entries = next
        version += 1
    }

    /// Records that a client has opened or resumed a session. A session without addresses is never blocklisted.
    mutating func opened(_ session: SessionID, at addresses: [NumericAddress]) {
        sessions[session.rawValue] = addresses.isEmpty ? nil : Origin(addresses)
    }

    mutating func closed(_ session: SessionID) { sessions.removeValue(for: session.rawValue) }

    /// Records the session on which an instance has sent a request.
    mutating func record(_ client: UInt64, on session: SessionID) {
        guard let origin = sessions[session.rawValue],
            origin.lastRecorded.client != client || origin.lastRecorded.generation != generation
        else { return }
        if recent.count >= OSDLimits.maxInstancesPerEntity {
            (older, recent) = (recent, [:])
            generation += 1
        }
        recent[client] = origin
        origin.lastRecorded = (client, generation)
    }

    /// Whether the requests of an instance have come from a blocklisted address.
    func isBlocklisted(_ client: UInt64) -> Bool {
        guard !entries.isEmpty, let origin = recent[client] ?? older[client] else { return false }
        if origin.verdict.version != version {
            let isBlocked = entries.contains { entry in origin.addresses.contains { entry.contains($0) } }
            origin.verdict = (isBlocked, version)
        }
        return origin.verdict.isBlocked
    }
}
