import Wire

/// Disk file formats other than raw, with the names that `qemu-img` uses.
enum DiskFileFormat: String, CaseIterable {
    case qcow2, vmdk, vhdx, vdi, vpc

    /// The magic bytes at the start of a file in this format.
    private var magic: Bytes {
        switch self {
        case .qcow2: Bytes([0x51, 0x46, 0x49, 0xfb])
        case .vmdk: Bytes("KDMV")
        case .vhdx: Bytes("vhdxfile")
        case .vdi: Bytes("<<< ")
        case .vpc: Bytes("conectix")
        }
    }

    /// Detects the format from a file's first bytes; nil for a raw file.
    init?(beginning: Bytes) {
        let found = Self.allCases.first { format in
            let magic = format.magic
            return beginning.count >= magic.count && beginning[0..<magic.count] == magic
        }
        guard let found else { return nil }
        self = found
    }
}
