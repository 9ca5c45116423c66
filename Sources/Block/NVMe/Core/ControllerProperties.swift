/// The registers of a controller: CAP, VS, CC and CSTS. It can be enabled only once: after a reset or a shutdown, the
/// host must connect again.
struct ControllerProperties {
    enum State { case new, ready, reset, shuttingDown, shutDown, failed }

    private(set) var state = State.new
    private var configuration: UInt32 = 0

    private static let configurationOffset: UInt32 = 0x14
    /// The NVM command set, a timeout of 15 s, contiguous queues, and their size.
    private static let capabilities: UInt64 = 0x20_1e01_0000 | UInt64(NVMeLimits.queueEntries - 1)

    func get(_ command: NVMeCommand) throws(Status) -> UInt64 {
        // The offset, and 1 for a size of eight bytes.
        switch (command.dword11, command.dword10 & 7) {
        case (0x00, 1): return Self.capabilities
        case (0x08, 0): return UInt64(Page.version)
        case (Self.configurationOffset, 0): return UInt64(configuration)
        case (0x1c, 0): return status
        default: throw .invalidField
        }
    }

    mutating func set(_ command: NVMeCommand) throws(Status) {
        // The command set, the page size and the arbitration each have only one value.
        guard command.dword11 == Self.configurationOffset, command.dword10 & 7 == 0, command.dword12 & 0x3ff0 == 0
        else { throw .invalidField }
        configuration = command.dword12
        let (isEnabled, isShutdown) = (configuration & 1 != 0, configuration & 0xc000 != 0)
        switch state {
        case .new: state = isShutdown ? .shuttingDown : isEnabled ? .ready : .new
        case .ready: state = isShutdown ? .shuttingDown : isEnabled ? .ready : .reset
        case .reset, .failed: state = isShutdown ? .shutDown : isEnabled ? .failed : .reset
        case .shuttingDown, .shutDown: state = isShutdown ? state : isEnabled ? .failed : .reset
        }
    }

    mutating func completeShutdown() { if state == .shuttingDown { state = .shutDown } }

    private var status: UInt64 {
        switch state {
        case .new, .reset: 0
        case .ready: 0b0001
        case .failed: 0b0010
        case .shuttingDown: 0b0100 | UInt64(configuration & 1)
        case .shutDown: 0b1000 | UInt64(configuration & 1)
        }
    }
}
