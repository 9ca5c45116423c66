import Wire

/// An address of an OSD at which the probes of another OSD fail.
public struct LinkFault: Hashable, Sendable, WireRecord {
    public var osd: OSDID
    public var isOnClusterNetwork: Bool
    /// True if only large packets are lost.
    public var passesSmallPackets: Bool

    public init(osd: OSDID, isOnClusterNetwork: Bool, passesSmallPackets: Bool) {
        (self.osd, self.isOnClusterNetwork, self.passesSmallPackets) = (osd, isOnClusterNetwork, passesSmallPackets)
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        osd = try fields.next(\.osd)
        isOnClusterNetwork = try fields.next(\.isOnClusterNetwork)
        passesSmallPackets = try fields.next(\.passesSmallPackets)
    }
}
