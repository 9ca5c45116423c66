import Wire

extension MonitorRecords {
    package static func nvmeHostKey(_ name: String) -> Bytes { Bytes("nvme-host/\(name)") }

    package var nvmeHosts: [NVMeHost] {
        withPrefix(Self.nvmeHostKey("")).compactMap { try? NVMeHost(json: $0.value) }
    }
}
