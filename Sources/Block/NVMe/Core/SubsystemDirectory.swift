import NBD
import Wire

/// The subsystems that a server offers, and the hosts that may use them. Each subsystem has one namespace.
///
/// Hosts and subsystems are named by NQNs: 1 to 223 printable characters of ASCII, without spaces. A host gives
/// up after the failures `notFound`, `refused` and `invalid`, and tries again after the others.
package protocol SubsystemDirectory: AnyObject, Sendable {
    /// The valid pre-shared keys of a host, as they are configured there: 32 bytes each. A host that has one must use TLS.
    func keys(of host: String) async throws(OpenFailure) -> [Bytes]

    /// The paths to the subsystems of a host, which has reached this server at `port`. The subsystems in `known` were
    /// listed before, and need no costly check.
    func entries(for host: String, at port: NVMePort, known: Set<String>) async throws(OpenFailure) -> [DiscoveryEntry]

    /// Admits a new controller. `id` is the host id, and `peer` the address and port of its admin queue.
    func open(_ subsystem: String, for host: String, id: UniqueID, peer: String) async throws(OpenFailure) -> Admission
}

/// Where hosts reach a server.
package struct NVMePort: Hashable, Sendable {
    /// A numeric address of IPv4 or IPv6, without brackets.
    package var address: String
    package var number: UInt16

    package init(address: String, number: UInt16) { (self.address, self.number) = (address, number) }
}

/// One path to a subsystem.
package struct DiscoveryEntry: Hashable, Sendable {
    package var subsystem: String
    package var port: NVMePort

    package init(subsystem: String, port: NVMePort) { (self.subsystem, self.port) = (subsystem, port) }
}

/// What a new controller serves.
package struct Admission: Sendable {
    /// If it is an `ExportPath`, it learns of its controller. Otherwise its path is always optimized.
    let export: any Export
    let controllerID: UInt16
    let uuid: Bytes
    let serial: String
    let usedBytes: (@Sendable () async -> UInt64?)?
    let close: @Sendable () async -> Void

    /// - Parameters:
    ///   - controllerID: From 1 to 65519, and unique among the host's controllers of the subsystem on all servers.
    ///   - uuid: The 16 bytes that identify the namespace.
    ///   - serial: At most 20 characters of ASCII.
    ///   - usedBytes: For a thin disk. It returns within a second or so, with nil if it has no result by then.
    ///   - close: Called once, when the controller has ended and all its operations have completed.
    package init(
        export: any Export, controllerID: UInt16, uuid: Bytes, serial: String,
        usedBytes: (@Sendable () async -> UInt64?)? = nil, close: @escaping @Sendable () async -> Void
    ) {
        precondition(uuid.count == 16, "a UUID of \(uuid)")
        (self.export, self.controllerID, self.uuid, self.serial) = (export, controllerID, uuid, serial)
        (self.usedBytes, self.close) = (usedBytes, close)
    }
}
