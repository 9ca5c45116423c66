import Wire

/// A voting monitor, as the map announces it.
public struct MonitorRecord: Hashable, Sendable, WireRecord {
    /// The monitor's ID, which belongs to its disk: a monitor that has lost its disk returns under another ID. 0 means
    /// no monitor.
    public var number: UInt32
    /// The monitor's name, unique in the cluster.
    public var name: String
    /// Where the monitor listens.
    public var endpoint: Endpoint

    public init(number: UInt32, name: String, endpoint: Endpoint) {
        self.number = number
        self.name = name
        self.endpoint = endpoint
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        number = try fields.next(\.number)
        name = try fields.next(\.name, atMost: MapLimits.monitorName)
        endpoint = try fields.next(\.endpoint)
    }

    static func decodeList(from reader: inout ByteReader) throws(WireError) -> [MonitorRecord] {
        let monitors = try [MonitorRecord](from: &reader, atMost: MapLimits.monitors)
        guard isSound(monitors) else { throw WireError("the monitors of a map are not distinct") }
        return monitors
    }

    /// True if the monitors are sorted by ID, and no ID or name occurs twice.
    public static func isSound(_ monitors: [MonitorRecord]) -> Bool {
        let numbers = monitors.map(\.number)
        return monitors.count <= MapLimits.monitors && !numbers.contains(0) && Set(numbers).sorted() == numbers
            && Set(monitors.map(\.name)).count == monitors.count
    }
}
