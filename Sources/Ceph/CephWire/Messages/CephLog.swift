import Wire

/// A line of the cluster log, as sent to Ceph's clients.
public struct CephLogLine: Hashable, Sendable {
    /// The severity of a line.
    public enum Level: UInt16, Sendable {
        case debug = 0
        case info = 1
        case warning = 3
        case error = 4
    }

    /// Seconds since 1970.
    public var seconds: UInt64
    public var level: Level
    public var text: String
    /// The line's sequence number in the log.
    public var number: UInt64
    /// The monitor that wrote the line; nil if an administrator wrote it.
    public var monitor: String?

    public init(_ text: String, _ level: Level, seconds: UInt64, number: UInt64, monitor: String?) {
        (self.text, self.level, self.seconds) = (text, level, seconds)
        (self.number, self.monitor) = (number, monitor)
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        let service = monitor == nil ? CephService.client : .monitor
        writer.versioned(5, compatible: 5) { w in
            w.writeU32(UInt32(service.rawValue))
            w.writeString(monitor ?? "?")
            // The sender's number and addresses, which clients do not use.
            CephEntity(service, -1).encode(into: &w)
            CephAddress.encode(nil, into: &w)
            w.writeCephTime(seconds * 1_000_000_000)
            w.writeU64(number)
            w.writeU16(level.rawValue)
            w.writeString(text)
            w.writeString("cluster")
        }
    }
}

extension CephMonitorReply {
    /// Lines of the log. Clients skip a version that they have already seen.
    public static func log(_ lines: [CephLogLine], version: UInt64, of cluster: UniqueID) -> CephMessage {
        let front = Bytes.encoding { w in
            w.writePaxosHeader(version: version)
            w.writeCeph(cluster)
            w.writeArray(lines) { $1.encode(into: &$0) }
        }
        return CephMessage(.log, front: front)
    }
}
