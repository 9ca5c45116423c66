import NBD
import Wire

/// The answers to Identify. The comments have the specification's names of the fields.
extension Page {
    static let identifyBytes = 4096
    static let version = 0x0001_0400
    /// Some limits are powers of two in this unit.
    private static let memoryPageBytes = 4096

    /// Without a namespace, it is a discovery controller.
    static func controller(id: UInt16, subsystem: String, _ namespace: Namespace?) -> Page {
        var page = Page(count: identifyBytes)
        page.set(4, size: 20, text: namespace?.serial ?? "discovery")  // SN
        page.set(24, size: 40, text: "Nacre")  // MN
        page.set(64, size: 8, text: Release.number)  // FR
        page.set(77, (NVMeLimits.transferBytes / memoryPageBytes).trailingZeroBitCount)  // MDTS
        page.set(78, size: 2, Int(id))  // CNTLID
        page.set(80, size: 4, version)  // VER
        page.set(92, size: 4, Int(AsyncEvents.supported(isDiscovery: namespace == nil)))  // OAES
        page.set(111, namespace == nil ? 2 : 1)  // CNTRLTYPE
        page.set(261, namespace == nil ? 0b100 : 0b111)  // LPA: offsets, command effects, health of a namespace
        page.set(320, size: 2, 10)  // KAS: one second
        page.set(514, size: 2, NVMeLimits.queueEntries)  // MAXCMD
        page.set(536, size: 4, 0x30_0001)  // SGLS: with transport descriptors and offsets
        page.set(768, size: 256, text: subsystem, padding: 0)  // SUBNQN
        page.set(1803, 1)  // MSDBD
        guard let features = namespace?.features else { return page }
        // Only with several controllers does Linux keep a request that has outlasted its timeout.
        page.set(76, 0b1011)  // CMIC: ANA, several controllers, several ports
        page.set(96, size: 4, 1)  // CTRATT: host ids of 128 bits
        page.set(258, 3)  // ACL
        page.set(260, 0b11)  // FRMW: one slot, read-only
        page.set(342, NVMeLimits.transitionSeconds)  // ANATT
        page.set(343, 0b101_0111)  // ANACAP: a fixed group; change, inaccessible, non-optimized, optimized
        page.set(344, size: 4, 1)  // ANAGRPMAX
        page.set(348, size: 4, 1)  // NANAGRPID
        page.set(512, 0x66)  // SQES
        page.set(513, 0x44)  // CQES
        page.set(516, size: 4, 1)  // NN
        page.set(520, size: 2, (features.contains(.trim) ? 4 : 0) | (features.contains(.writeZeroes) ? 8 : 0))  // ONCS
        page.set(525, 0b110)  // VWC: no write cache, and Flush may name all namespaces
        page.set(540, size: 4, 1)  // MNAN
        page.set(1792, size: 4, (64 + NVMeLimits.capsuleBytes) / 16)  // IOCCSZ
        page.set(1796, size: 4, 1)  // IORCSZ
        return page
    }

    static func commandLimits(_ namespace: Namespace) -> Page {
        var page = Page(count: identifyBytes)
        if namespace.features.contains(.writeZeroes) {
            page.set(1, (NVMeLimits.zeroBytes / memoryPageBytes).trailingZeroBitCount)  // WZSL
        }
        guard namespace.features.contains(.trim) else { return page }
        let blocks = NVMeLimits.discard.rangeBytes >> namespace.blockShift
        page.set(3, NVMeLimits.discard.ranges)  // DMRL
        page.set(4, size: 4, blocks)  // DMRSL
        page.set(8, size: 8, blocks * NVMeLimits.discard.ranges)  // DMSL
        return page
    }

    static func namespace(_ namespace: Namespace) -> Page {
        var page = Page(count: identifyBytes)
        for offset in [0, 8] { page.set(offset, size: 8, Int(namespace.blocks)) }  // NSZE, NCAP
        page.set(16, size: 8, Int(namespace.usedBlocks))  // NUSE
        page.set(24, 1 << 4 | (namespace.isThin ? 1 : 0))  // NSFEAT: preferred sizes, thin provisioning
        page.set(30, 1)  // NMIC: shared
        for offset in [64, 66, 68, 70, 72] {
            page.set(offset, size: 2, namespace.preferredBlocks - 1)  // NPWG, NPWA, NPDG, NPDA, NOWS
        }
        page.set(92, size: 4, 1)  // ANAGRPID
        page.set(99, namespace.isReadOnly ? 1 : 0)  // NSATTR
        page.set(104, namespace.uuid)  // NGUID
        page.set(130, Int(namespace.blockShift))  // LBADS of the only format
        return page
    }

    static func identifiers(of namespace: Namespace) -> Page {
        var page = Page(count: identifyBytes)
        for (offset, type) in [(0, 3), (20, 2)] {
            page.set(offset, type)  // NIDT: UUID, NGUID
            page.set(offset + 1, namespace.uuid.count)  // NIDL
            page.set(offset + 4, namespace.uuid)
        }
        return page
    }

    static func namespaceList(isEmpty: Bool) -> Page {
        var page = Page(count: identifyBytes)
        if !isEmpty { page.set(0, size: 4, Int(NVMeCommand.soleNamespace)) }
        return page
    }
}
