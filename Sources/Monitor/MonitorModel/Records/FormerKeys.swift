import Authentication
import Wire

/// Replaced keys, which stay valid until their daemons have the new keys. So a daemon is not locked out if its
/// connection breaks during the rotation.
extension MonitorRecords {
    private static let formerKeyPrefix = "auth-former/"
    fileprivate static func formerKeyRecord(_ name: EntityName) -> Bytes { Bytes("\(formerKeyPrefix)\(name)") }

    /// True for the record of a former key.
    static func isFormerKeyRecord(_ key: Bytes) -> Bool { String(key).hasPrefix(formerKeyPrefix) }

    /// The entities that may still use an old key.
    package var withFormerKeys: [EntityName] {
        withPrefix(Bytes(Self.formerKeyPrefix)).compactMap { EntityName(String($0.key)) }.filter { entity($0) != nil }
    }

    /// The old key of an entity that might still lack its new key.
    package func formerKey(of name: EntityName) -> Secret? {
        self[Self.formerKeyRecord(name)].flatMap { Secret(text: String($0)) }
    }
}

extension MapDraft {
    /// Gives a daemon a new key. The old one remains valid until the daemon has the new one.
    package mutating func renew(_ entry: Keyring.Entry, _ secret: Secret) {
        if let old = entry.secret, records.formerKey(of: entry.name) == nil {
            setRecord(MonitorRecords.formerKeyRecord(entry.name), to: Bytes(old.text))
        }
        var entry = entry
        entry.secret = secret
        set(entry)
    }

    /// Revokes an entity's old key.
    package mutating func forgetFormerKey(of name: EntityName) {
        guard records.formerKey(of: name) != nil else { return }
        setRecord(MonitorRecords.formerKeyRecord(name), to: nil)
        markGatewayKeysCurrent(of: name)
    }
}

extension MonitorRecords {
    /// The record key for the number of immediate ticket key rotations that are still due.
    package static let rotationsLeft = Bytes("service-turns")
}

extension MapDraft {
    /// Counts one rotation of the ticket keys.
    package mutating func countRotation() {
        guard let left = records[MonitorRecords.rotationsLeft].flatMap({ Int(String($0)) }) else { return }
        setRecord(MonitorRecords.rotationsLeft, to: left > 1 ? Bytes("\(left - 1)") : nil)
    }
}
