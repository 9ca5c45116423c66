import Authentication
import ClusterMap
import MapArchive
import SecureTransport
import Wire

/// Login tickets, with which a Ceph client proves to any monitor that it owns a global_id.
///
/// A client may need its ticket after days, when the service keys have long been rotated. So the entity and the
/// global_id are signed with long-lived keys: those of the monitors and of the administrator, who can read all keys
/// anyway. The ticket is a list of these signatures. One is enough, so the ticket survives the replacement of some
/// keys.
package struct CephLoginTickets {
    private let keys: [Secret]
    private let isRequired: Bool
    /// Part of each signed statement after a rebuild, so that earlier clients cannot log in again.
    private let generation: String

    /// The size of a signature in bytes. The Linux kernel client has less than 500 bytes for its whole login.
    private static let size = 16

    /// Creates the ticket issuer for the named monitor.
    package init(monitor name: String, _ map: OSDMap, _ records: MonitorRecords) {
        let monitors = Set(map.monitors.map(\.name) + [name]).sorted().compactMap { EntityName.monitor($0) }
        let entries = (monitors + [EntityName.administrator]).compactMap { records.entity($0) }
        let signers = entries.filter { Capabilities(words: $0.capabilities).allowsMonitor([.read, .execute]) }
        generation = records.generation.map { " in generation \($0.id)" } ?? ""
        keys = signers.compactMap(\.secret)
        // Clients may still have the tickets of earlier releases, which prove nothing.
        isRequired = map.supports(.globalIDsInTickets) && !signers.isEmpty
    }

    /// The ticket for a client with this entity and global_id.
    package func ticket(for entity: String, number: UInt64) -> Bytes {
        Bytes.encoding { w in
            w.writeU64(number)
            for signature in signatures(entity, number) { w.writeRaw(signature) }
        }
    }

    /// Whether the ticket entitles a client of the entity to this global_id.
    package func isOwner(_ entity: String, of number: UInt64, showing ticket: Bytes) -> Bool {
        guard isRequired else { return true }
        let expected = signatures(entity, number)
        var reader = ByteReader(ticket)
        guard (try? reader.readU64()) == number else { return false }
        while let claimed = try? reader.readRaw(Self.size) {
            if expected.contains(where: { $0.isSameSecret(as: claimed) }) { return true }
        }
        return false
    }

    private func signatures(_ entity: String, _ number: UInt64) -> [Bytes] {
        let statement = Bytes("login of \(entity) as client \(number)" + generation)
        return keys.map { Digest.hmac(statement, key: $0.bytes)[0..<Self.size] }
    }
}
