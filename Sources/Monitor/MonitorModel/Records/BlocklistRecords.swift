import Wire

/// The map knows blocklisted clients by their instance ids. Ceph's programs know them by their addresses.
extension MonitorRecords {
    /// The key of the address under which a client was blocklisted, for one whose id does not reveal it.
    package static func address(ofBlocklisted client: UInt64) -> Bytes {
        Bytes("blocklisted/\(String(client, radix: 16))")
    }
}
