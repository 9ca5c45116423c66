import Authentication
import Wire

/// Whether keys are required, and the keys that seal tickets.
extension MonitorRecords {
    package static let required = Bytes("auth-required")
    package static let serviceKeys = Bytes("service-keys/osd")

    /// True once every connection must authenticate.
    package var requiresAuth: Bool { self[Self.required] != nil }

    /// The keys for tickets to OSDs; nil until authentication is prepared.
    package var serviceKeys: ServiceKeys? { self[Self.serviceKeys].flatMap { try? ServiceKeys(decoding: $0) } }

    /// How to admit a peer that claims the name of an entity; nil if the entity has no key.
    package func admission(for label: Bytes, withFormerKey isFormer: Bool = false) -> Admission? {
        guard let name = EntityName(String(label)), let entry = entity(name),
            let secret = isFormer ? formerKey(of: name) : entry.secret
        else { return nil }
        let capabilities = Capabilities(words: entry.capabilities)
        return Admission(secret: secret, peer: AuthenticatedPeer(entity: name.text, capabilities: capabilities))
    }

    /// The current capabilities of an entity, which may differ from those at the time it connected. None if it was
    /// removed.
    package func capabilities(of peer: AuthenticatedPeer) -> Capabilities { capabilities(ofEntity: peer.entity) }

    package func capabilities(ofEntity name: String) -> Capabilities {
        EntityName(name).flatMap { entity($0) }.map { Capabilities(words: $0.capabilities) } ?? Capabilities([:])
    }
}
