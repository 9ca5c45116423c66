import NBD
import Wire

/// A valid Connect command, which makes a connection a queue of a controller.
package struct ConnectRequest: Sendable {
    /// Zero for the admin queue, which creates the controller.
    package let queueID: UInt16
    let entries: Int
    let hasFlowControl: Bool
    let keepAliveMilliseconds: UInt32
    let controllerID: UInt16
    let subsystem: String
    let host: String
    let hostID: UniqueID
    /// The command's place in its queue.
    let slot: Int

    static let anyController = UInt16.max

    package var isForDiscovery: Bool { subsystem == "nqn.2014-08.org.nvmexpress.discovery" }

    init(_ command: NVMeCommand, _ data: Bytes, slot: Int) throws(ConnectRefusal) {
        guard data.count == 1024 else { throw ConnectRefusal(.invalidDataLength) }
        guard command.dword10 & 0xffff == 0 else { throw ConnectRefusal(.incompatibleFormat) }
        guard let subsystem = Self.name(in: data[256..<512]) else { throw .invalid(.subsystem) }
        guard let host = Self.name(in: data[512..<768]) else { throw .invalid(.host) }
        (self.subsystem, self.host, self.slot) = (subsystem, host, slot)
        (queueID, entries) = (UInt16(command.dword10 >> 16), Int(command.dword11 & 0xffff) + 1)
        (hasFlowControl, keepAliveMilliseconds) = (command.dword11 & 0x4_0000 == 0, command.dword12)
        controllerID = data.withUnsafeBytes { $0.integer(at: 16) }
        hostID = data.withUnsafeBytes {
            UniqueID(high: ($0.integer(at: 0) as UInt64).byteSwapped, low: ($0.integer(at: 8) as UInt64).byteSwapped)
        }
        guard queueID <= (isForDiscovery ? 0 : NVMeLimits.ioQueues) else { throw .invalid(.queueID) }
        guard (2...NVMeLimits.queueEntries).contains(entries) else { throw .invalid(.queueSize) }
        guard queueID != 0 || controllerID == Self.anyController else { throw .invalid(.controllerID) }
    }

    /// The NQN at the start of a field; nil if it is not valid.
    static func name(in field: Bytes) -> String? {
        let name = field.array.prefix { $0 != 0 }
        let isValid = (1...NVMeLimits.nameBytes).contains(name.count) && name.allSatisfy { $0 > 0x20 && $0 < 0x7f }
        return isValid ? String(field[0..<name.count]) : nil
    }
}

/// The answer to a Connect command that fails.
struct ConnectRefusal: Error {
    /// The offsets of the parameters in the command, or with 0x10000 in its data.
    enum Parameter: UInt64 {
        case queueID = 42
        case queueSize = 44
        case controllerID = 0x1_0010
        case subsystem = 0x1_0100
        case host = 0x1_0200
    }

    let status: Status
    let parameter: Parameter?

    init(_ status: Status, _ parameter: Parameter? = nil) { (self.status, self.parameter) = (status, parameter) }

    init(_ failure: OpenFailure) {
        switch failure.kind {
        case .notFound, .invalid: self = .invalid(.subsystem)
        case .refused: self.init(.invalidHost)
        case .needsEncryption: self.init(.needsEncryption)
        case .unavailable, .shutdown: self.init(.controllerBusy)
        }
    }

    static let unknownController = ConnectRefusal(.unknownController, .controllerID)

    static func invalid(_ parameter: Parameter) -> ConnectRefusal { ConnectRefusal(.invalidParameter, parameter) }
}
