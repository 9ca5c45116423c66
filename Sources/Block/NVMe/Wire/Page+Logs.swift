import NBD
import Wire

/// The fields of Get Log Page.
struct LogRequest {
    enum Log: UInt8 {
        case errors = 0x01
        case health = 0x02
        case firmware = 0x03
        case changedNamespaces = 0x04
        case commandEffects = 0x05
        case pathStates = 0x0c
        case discovery = 0x70
    }

    let log: Log
    let offset: UInt64
    let wantsGroupsOnly: Bool
    let retainsEvent: Bool
    private let count: Int

    init(_ command: NVMeCommand) throws(Status) {
        guard let log = Log(rawValue: UInt8(truncatingIfNeeded: command.dword10)) else { throw .invalidLogPage }
        self.log = log
        (wantsGroupsOnly, retainsEvent) = (command.dword10 & 0x100 != 0, command.dword10 & 0x8000 != 0)
        count = 4 * (Int(command.dword10 >> 16 | command.dword11 << 16) + 1)
        offset = UInt64(command.dword12) | UInt64(command.dword13) << 32
        guard count == command.dataBytes else { throw .invalidDataLength }
        guard offset % 4 == 0 else { throw .invalidField }
    }

    /// The requested part of a log, with zeros beyond its end.
    func part(of page: Page) throws(Status) -> [ReadPart] {
        guard offset <= page.bytes.count else { throw .invalidField }
        let data = page.bytes[Int(offset)...].prefix(count).withUnsafeBytes { Bytes(copying: $0) }
        return [.data(data), .zeroes(count - data.count)]
    }
}

/// The log pages. The comments have the specification's names of the fields.
extension Page {
    /// One unused entry: no status announces further information.
    static var errors: Page { Page(count: 64) }

    static func health(_ usage: Namespace.Usage) -> Page {
        var page = Page(count: 512)
        let unitBytes = 512_000
        page.set(1, size: 2, 293)  // There is no sensor, and hosts would show 0 K as -273 °C.
        page.set(3, 100)  // available spare
        page.set(32, size: 8, (usage.readBytes + unitBytes - 1) / unitBytes)
        page.set(48, size: 8, (usage.writtenBytes + unitBytes - 1) / unitBytes)
        page.set(64, size: 8, usage.reads)
        page.set(80, size: 8, usage.writes)
        return page
    }

    static var firmware: Page {
        var page = Page(count: 512)
        page.set(0, 1)  // AFI
        page.set(8, size: 8, text: Release.number)  // FRS1
        return page
    }

    static func commandEffects(_ features: ExportFeatures) -> Page {
        var page = Page(count: 4096)
        for opcode in AdminOpcode.allCases { page.set(4 * Int(opcode.rawValue), 1) }  // CSUPP
        for opcode in IOOpcode.allCases where opcode.isSupported(with: features) {
            page.set(1024 + 4 * Int(opcode.rawValue), opcode.changesData ? 0b11 : 0b01)  // LBCC, CSUPP
        }
        return page
    }

    /// The ANA log, with one group.
    static func pathState(_ state: PathState, changes: Int, isGroupOnly: Bool) -> Page {
        var page = Page(count: 52)
        page.set(0, size: 8, changes)
        page.set(8, size: 2, 1)  // number of groups
        page.set(16, size: 4, 1)  // ANAGRPID
        page.set(24, size: 8, changes + 1)
        page.set(32, Int(state.rawValue))
        guard !isGroupOnly else { return page }
        page.set(20, size: 4, 1)  // number of namespaces
        page.set(48, size: 4, Int(NVMeCommand.soleNamespace))
        return page
    }

    static func discovery(_ entries: [DiscoveryEntry], generation: Int, requiresTLS: Bool) -> Page {
        var page = Page(count: 1024 * (1 + entries.count))
        page.set(0, size: 8, generation)  // GENCTR
        page.set(8, size: 8, entries.count)  // NUMREC
        var ports: [NVMePort] = []
        for (index, entry) in entries.enumerated() {
            let (start, port) = (1024 * (1 + index), ports.firstIndex(of: entry.port) ?? ports.count)
            if port == ports.count { ports.append(entry.port) }
            page.set(start, 3)  // TRTYPE: TCP
            page.set(start + 1, entry.port.address.utf8.contains(UInt8(ascii: ":")) ? 2 : 1)  // ADRFAM
            page.set(start + 2, 2)  // SUBTYPE: NVM
            page.set(start + 3, requiresTLS ? 0b101 : 0b100)  // TREQ: flow control is optional
            page.set(start + 4, size: 2, port + 1)  // PORTID
            page.set(start + 6, size: 2, Int(ConnectRequest.anyController))  // CNTLID
            page.set(start + 8, size: 2, NVMeLimits.queueEntries)  // ASQSZ
            page.set(start + 32, size: 32, text: String(entry.port.number))  // TRSVCID
            page.set(start + 256, size: 256, text: entry.subsystem, padding: 0)  // SUBNQN
            page.set(start + 512, size: 256, text: entry.port.address)  // TRADDR
            page.set(start + 768, requiresTLS ? 2 : 0)  // SECTYPE: TLS 1.3
        }
        return page
    }
}
