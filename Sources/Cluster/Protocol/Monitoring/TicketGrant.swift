import Wire

/// A monitor's reply to a request for tickets. It lets the receiver authenticate to OSDs and, if it is an OSD,
/// authenticate its peers. The module `Authentication` defines the contents of the bytes.
public struct TicketGrant: Hashable, Sendable, WireRecord {
    /// True once every peer must authenticate.
    public var isRequired: Bool
    /// A sealed ticket for OSDs; empty for a receiver that has no key.
    public var label: Bytes
    /// The secret of that ticket.
    public var secret: Bytes
    /// The keys with which OSDs open tickets; empty unless the receiver is an OSD.
    public var serviceKeys: Bytes
    /// Seconds after which to ask again.
    public var renewal: UInt32

    public init(isRequired: Bool, label: Bytes, secret: Bytes, serviceKeys: Bytes, renewal: UInt32) {
        self.isRequired = isRequired
        self.label = label
        self.secret = secret
        self.serviceKeys = serviceKeys
        self.renewal = renewal
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("tickets")
        isRequired = try fields.next(\.isRequired)
        label = try fields.next(\.label, atMost: MonitorLimits.ticket)
        secret = try fields.next(\.secret, atMost: MonitorLimits.ticket)
        serviceKeys = try fields.next(\.serviceKeys, atMost: MonitorLimits.ticket)
        renewal = try fields.next(\.renewal)
    }
}
