import Wire

/// An address of an OSD at which the probes of another OSD fail.
public struct LinkFault: Hashable, Sendable {
    public var osd: OSDID
    public var isOnClusterNetwork: Bool
    /// True if only large packets are lost.
    public var passesSmallPackets: Bool

    public init(osd: OSDID, isOnClusterNetwork: Bool, passesSmallPackets: Bool) {
        (self.osd, self.isOnClusterNetwork, self.passesSmallPackets) = (osd, isOnClusterNetwork, passesSmallPackets)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        (osd, isOnClusterNetwork) = (OSDID(try reader.readI32()), try reader.readBool())
        passesSmallPackets = try reader.readBool()
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeI32(osd.rawValue)
        writer.writeBool(isOnClusterNetwork)
        writer.writeBool(passesSmallPackets)
    }
}
