import Wire

/// A voting monitor, as the map announces it.
public struct MonitorRecord: Hashable, Sendable {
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

    public init(from reader: inout ByteReader) throws(WireError) {
        number = try reader.readU32()
        name = try reader.readString(atMost: MapLimits.monitorName)
        endpoint = try Endpoint(from: &reader)
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeU32(number)
        writer.writeString(name)
        endpoint.encode(into: &writer)
    }

    static func decodeList(from reader: inout ByteReader) throws(WireError) -> [MonitorRecord] {
        let monitors = try reader.readArray(atMost: MapLimits.monitors) { r throws(WireError) in
            try MonitorRecord(from: &r)
        }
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
