import Authentication
import Glibc
import Wire

/// `host keys`: a gateway's host sends the keys that it has stored, and receives those that have changed.
package enum HostKeys {
    /// The command that a gateway's key allows.
    static let words = "host keys"
    /// Commands that show keys.
    package static let commands: Set<String> = [words, "host rm"]

    /// The monitor capability of a host's gateway key. The host also has the administrator's key.
    package static func capability(of host: String) -> String {
        "profile rbd, allow command \"\(words)\" with host=\"\(host)\""
    }

    /// Answers with the keys that differ from the given ones, and with the gateway's own key if the host has lost it.
    /// When a host has its newest key, the former one is deleted.
    struct Renew: ChangeHandler {
        var host: String
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard let gateway = EntityName(HostTable.gatewayPrefix + host), let kept = try input.keyring() else {
                throw CommandFailure(EINVAL, "a host must use its own keyring to request its keys")
            }
            // A host can always recover the key of its own gateway. It gets each other key only if it had that key before.
            let names = [gateway, .administrator] + ServiceReport.Service.allCases.compactMap { $0.entity(on: host) }
            let changed = names.filter { $0 == gateway || kept[$0] != nil }.compactMap { name in
                draft.records.entity(name).flatMap { $0.secret == kept[name]?.secret ? nil : $0 }
            }
            if changed.isEmpty, kept[gateway] != nil { draft.forgetFormerKey(of: gateway) }
            return CommandResult(changed.map(EntityReport.init))
        }
    }
}

extension ServiceReport.Service {
    /// The entity that `nacre up` creates for this service on a host.
    package func entity(on host: String) -> EntityName? { EntityName("client.\(rawValue).\(host)") }

    /// The capabilities of that entity.
    package var capabilities: [String: String] {
        switch self {
        case .backup: ["mon": "profile backup", "osd": "profile rbd"]
        case .mirror: ["mon": "profile rbd-mirror", "osd": "profile rbd"]
        case .mds: ["mon": "profile mds", "osd": "allow rw tag cephfs *=*"]
        }
    }
}

extension MonitorRecords {
    /// The gateway that fetches a service's key when the key changes. For a service of `nacre up`, this is the gateway
    /// on the same host.
    func gateway(renewing name: EntityName) -> EntityName? {
        ServiceReport.Service.allCases.lazy.compactMap { service -> EntityName? in
            let prefix = "client.\(service.rawValue)."
            guard name.text.hasPrefix(prefix) else { return nil }
            return EntityName(HostTable.gatewayPrefix + name.text.dropFirst(prefix.count))
        }.first(where: acceptsRotatedKeys)
    }

    /// True for the gateway of `nacre up` on a host, which can be given new keys.
    func acceptsRotatedKeys(_ gateway: EntityName) -> Bool {
        guard gateway.text.hasPrefix(HostTable.gatewayPrefix) else { return false }
        let host = String(gateway.text.dropFirst(HostTable.gatewayPrefix.count))
        return entity(gateway)?.capabilities["mon"] == HostKeys.capability(of: host)
    }
}
