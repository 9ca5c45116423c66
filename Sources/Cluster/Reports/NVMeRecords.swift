import Wire

/// The monitor commands about NVMe that only programs send. All but `gateways` take the argument `host`, an NQN.
package enum NVMeRequest {
    /// Returns `[NVMeGateway]`.
    package static let gateways = "nvme gateways"
    /// Returns `NVMeHost`, also for an unknown host.
    package static let host = "nvme host"
    /// Returns the valid keys in Base64, the newest first.
    package static let keys = "nvme key fetch"
    /// Adds the `NVMeDisk` of the input. Without input, it only checks the sender's rights and the number of hosts.
    package static let admit = "nvme admit"
    /// Removes the `[NVMeDisk]` of the input.
    package static let forget = "nvme forget"
}

/// A host that uses images over NVMe, as the monitors keep it. Its keys are in a separate record.
package struct NVMeHost: Report, Hashable, Sendable {
    package static let maxDisks = 1024
    package static let maxNameBytes = 223

    package var nqn: String
    /// Two while a key is being replaced.
    package var numKeys = 0
    package var disks: [NVMeDisk] = []

    package init(nqn: String) { self.nqn = nqn }

    /// Why a host cannot have this name; nil if it can. A valid name needs no quotes in a shell.
    package static func refusal(ofName name: String) -> String? {
        let isPlain = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || ".:-_@".contains($0)) }
        if isPlain, name.hasPrefix("nqn."), (5...maxNameBytes).contains(name.utf8.count) { return nil }
        return "'\(Text.short(name))' is not the NQN of a host, which begins with 'nqn.' and has at most "
            + "\(maxNameBytes) letters, digits and .:-_@: give the line of its /etc/nvme/hostnqn"
    }
}

/// Where to find an attachment of an NVMe host. Only the image's header says whether the attachment still exists.
package struct NVMeDisk: Report, Hashable, Sendable {
    /// The UUID of the NVMe namespace.
    package var uuid: String
    /// The `ImageIdentity` of the image.
    package var identity: String
    /// Where the image was when the host was admitted.
    package var pool: Int64
    package var namespace: Name
    package var imageId: String
    package var attachment: UInt64

    package init(uuid: String, identity: String, pool: Int64, namespace: Name, imageId: String, attachment: UInt64) {
        (self.uuid, self.identity, self.attachment) = (uuid, identity, attachment)
        (self.pool, self.namespace, self.imageId) = (pool, namespace, imageId)
    }

    /// The NQN. Each attachment has its own, so that a host that is admitted again cannot resume its old writes. None is
    /// a prefix of another, because Linux finds a TLS key by the prefix of its name.
    package var subsystem: String { "nqn.2026-01.io.nacre:\(attachment):\(uuid)" }
}

/// An address at which a gateway serves NVMe.
package struct NVMeGateway: Report, Hashable, Sendable {
    /// The numeric address and the port.
    package var address: String
    /// True if hosts without a key are refused.
    package var requiresTls: Bool
    package var isSilent = false

    package init(address: String, requiresTls: Bool) { (self.address, self.requiresTls) = (address, requiresTls) }

    /// The form in the addresses of a `GatewayReport`.
    package var uri: String { "\(requiresTls ? "nvme+tls" : "nvme")://\(address)" }

    /// Nil for the addresses of other protocols.
    package init?(uri: String) {
        self.init(address: String(uri.drop { $0 != "/" }.dropFirst(2)), requiresTls: uri.hasPrefix("nvme+tls:"))
        guard self.uri == uri else { return nil }
    }
}
