import Authentication
import Wire

/// Entities in the records. Each is stored as one section of a keyring.
extension MonitorRecords {
    private static let entityKeyPrefix = Bytes("auth/")
    package static func key(of name: EntityName) -> Bytes { Bytes("auth/\(name)") }

    /// The OSD whose entity is stored under this key; nil for all other records.
    package static func osd(ofKey key: Bytes) -> OSDID? {
        let text = String(key), start = "\(String(entityKeyPrefix))osd."
        return text.hasPrefix(start) ? Int32(text.dropFirst(start.count)).map { OSDID($0) } : nil
    }

    /// The entity with this name; nil when there is none.
    package func entity(_ name: EntityName) -> Keyring.Entry? {
        self[Self.key(of: name)].flatMap { Self.decodeEntity($0) }
    }

    func hasEntity(_ name: EntityName) -> Bool { self[Self.key(of: name)] != nil }

    /// All entities, by name.
    package var entities: [Keyring.Entry] {
        withPrefix(Self.entityKeyPrefix).compactMap { Self.decodeEntity($0.value) }
    }

    /// Decodes a stored entity. This should not fail: the checksum was correct, and only monitors write these records.
    private static func decodeEntity(_ value: Bytes) -> Keyring.Entry? { (try? Keyring(String(value)))?.entries.first }
}

extension MapDraft {
    /// Replaces an entity, or adds it.
    package mutating func set(_ entry: Keyring.Entry) {
        precondition(entry.secret != nil, "\(entry.name) has no key")
        setRecord(MonitorRecords.key(of: entry.name), to: Bytes(Keyring([entry]).text))
    }

    /// Removes an entity, its former key, and the records of gateways that use its key, so that these are not reported
    /// as missing.
    package mutating func remove(_ name: EntityName) {
        forgetFormerKey(of: name)
        setRecord(MonitorRecords.key(of: name), to: nil)
        forgetGateways(of: name)
        removeDashboardUsers(of: name)
        setSubvolumeKey(name, to: nil)
    }
}

extension ClusterView {
    /// A new key for an entity, by default of the type that it has now. The keys of clients have the size that Ceph's
    /// clients support.
    package func newSecret(for entity: EntityName, cipher wanted: Secret.Cipher? = nil) -> Secret {
        let cipher = wanted ?? records.entity(entity)?.secret?.cipher ?? .aes
        return newSecret(size: entity.isOfDaemon ? Secret.standardSize : cipher.keySize, cipher: cipher)
    }

    /// A new random key.
    package func newSecret(size: Int = Secret.standardSize, cipher: Secret.Cipher = .aes) -> Secret {
        let made = Secret.Moment(seconds: UInt32(truncatingIfNeeded: clocks.upperBound))
        guard let secret = Secret(unguessable(size), made: made, cipher: cipher) else {
            preconditionFailure("a key of \(size) bytes")
        }
        return secret
    }
}

extension EntityName {
    /// True for OSDs and monitors, which receive a new key without help from an administrator.
    package var isOfDaemon: Bool { ["osd.", HostTable.monitorPrefix].contains { text.hasPrefix($0) } }
}

extension MonitorRecords {
    /// The key of an arbitrary OSD. Monitors use it when they act as clients.
    package var keyOfAnyOSD: Keyring.Entry? { entities.first { $0.name.text.hasPrefix("osd.") } }
}
