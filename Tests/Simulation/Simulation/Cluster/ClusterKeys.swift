import Authentication
import ClusterMap
import Monitor
import Protocol
import Wire

/// The keys with which a simulated cluster begins.
package enum ClusterKeys {
    /// The first key of an entity.
    package static func key(of name: EntityName) -> Keyring.Entry {
        Keyring.Entry(name: name, secret: secret(name.text))
    }

    private static func secret(_ purpose: String) -> Secret {
        var random = SeededGenerator(seed: UInt64(Checksum.crc32c(Bytes(purpose))))
        let bytes = (0..<Secret.clientSize).map { _ in UInt8.random(in: 0...255, using: &random) }
        guard let secret = Secret(Bytes(bytes)) else { preconditionFailure("a key has the wrong size") }
        return secret
    }

    /// The epoch that does what `auth enable` would.
    static func secondEpoch(after map: OSDMap, monitors: Int, wallSeconds: UInt64) throws -> MapLogEntry {
        var draft = MapDraft(after: map)
        func add(_ name: EntityName, _ capabilities: [String: String]) {
            draft.set(Keyring.Entry(name: name, secret: secret(name.text), capabilities: capabilities))
        }
        add(.administrator, ["mon": "allow *", "osd": "allow *"])
        for name in SimulatedMonitor.names.prefix(monitors).compactMap(EntityName.monitor) {
            add(name, ["mon": "profile mon"])
        }
        for (osd, _) in map.osdsInOrder { add(.osd(osd.rawValue), ["mon": "profile osd", "osd": "allow *"]) }
        let keys = ServiceKeys((0..<ServiceKeys.count).map { secret("tickets \($0)") }, now: wallSeconds)
        draft.setRecord(MonitorRecords.serviceKeys, to: keys.encoded)
        draft.setRecord(MonitorRecords.required, to: .empty)
        return try draft.finish()
    }
}
