import Authentication
import Wire

/// The grants that `fs subvolume authorize` has added to a key.
package struct SubvolumeKey: Report, Sendable {
    package struct Grant: Codable, Sendable {
        /// As in `files/_nogroup/mail`.
        package var subvolume: Name
        /// `r` or `rw`.
        package var rights: String
        /// The text that this grant has added to each service's capability.
        package var texts: [String: String]

        package init(subvolume: Name, rights: String, texts: [String: String]) {
            (self.subvolume, self.rights, self.texts) = (subvolume, rights, texts)
        }
    }

    /// The name of the key, without `client.`.
    package var id: String
    /// Only the same tenant can add grants.
    package var tenant: String?
    /// True if the command has created the key. It is then removed with its last grant.
    package var isOwned: Bool
    package var grants: [Grant] = []

    package init(id: String, tenant: String?, isOwned: Bool) {
        (self.id, self.tenant, self.isOwned) = (id, tenant, isOwned)
    }
}

extension MonitorRecords {
    fileprivate static let subvolumeKeyPrefix = "subvolume-key/"

    package func subvolumeKey(_ name: EntityName) -> SubvolumeKey? {
        self[Bytes(Self.subvolumeKeyPrefix + name.text)].flatMap { try? SubvolumeKey(json: $0) }
    }

    package var subvolumeKeys: [SubvolumeKey] {
        withPrefix(Bytes(Self.subvolumeKeyPrefix)).compactMap { try? SubvolumeKey(json: $0.value) }
    }
}

extension MapDraft {
    package mutating func setSubvolumeKey(_ name: EntityName, to key: SubvolumeKey?) {
        guard key != nil || records.subvolumeKey(name) != nil else { return }
        setRecord(Bytes(MonitorRecords.subvolumeKeyPrefix + name.text), to: key?.json())
    }
}
