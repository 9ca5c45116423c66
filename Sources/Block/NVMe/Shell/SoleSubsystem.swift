import NBD
import SecureTransport
import Synchronization
import Wire

/// A directory with a single subsystem for all hosts, whose disk ends with the process.
package final class SoleSubsystem: SubsystemDirectory {
    package static let name = "nqn.2026-01.io.nacre:memory"

    private let disk: any Export
    /// A host that reconnects to another process sees that this is another disk.
    private let uuid = Bytes.unguessable(16)
    private let controllers = Atomic(0)

    package init(disk: any Export) { self.disk = disk }

    package func keys(of host: String) -> [Bytes] { [] }

    package func entries(for host: String, at port: NVMePort, known: Set<String>) -> [DiscoveryEntry] {
        [DiscoveryEntry(subsystem: Self.name, port: port)]
    }

    package func open(_ subsystem: String, for host: String, id: UniqueID, peer: String) throws(OpenFailure)
        -> Admission
    {
        guard subsystem == Self.name else {
            throw OpenFailure(.notFound, "there is no subsystem \(subsystem): connect to \(Self.name)")
        }
        let id = controllers.wrappingAdd(1, ordering: .relaxed).oldValue % NVMeLimits.controllerID + 1
        return Admission(export: disk, controllerID: UInt16(id), uuid: uuid, serial: "memory") {}
    }
}
