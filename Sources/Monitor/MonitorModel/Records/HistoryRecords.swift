import Wire

/// OSDs with epochs of another history: the monitors were rolled back to an older copy, and then created different
/// epochs with the same numbers. Such an OSD may have the only copy of some writes, and would discard it in favour of
/// copies that do not have them. So it does not come up.
extension MonitorRecords {
    /// The record key that marks an OSD as refused for a diverged history. The value is the epoch that the OSD knows.
    package static func divergedKey(_ osd: OSDID) -> Bytes { Bytes("\(divergedPrefix)\(osd.rawValue)") }
    private static let divergedPrefix = "estranged/"

    /// The refused OSDs, and the epochs that they know.
    var divergedOSDs: [(osd: OSDID, epoch: String)] {
        withPrefix(Bytes(Self.divergedPrefix)).compactMap { key, value in
            Int32(String(key)).map { (OSDID($0), String(value)) }
        }
    }
}
