import ClusterMap
import Wire

/// A line of the cluster's log.
package struct LogReport: Report, Hashable, Sendable {
    /// The time, in ISO 8601 with the time zone of UTC.
    package var stamp: String
    /// The monitor that wrote the line, or `client` for a line that an administrator has typed.
    package var name: String
    /// The line's sequence number in its channel.
    package var seq: UInt64
    /// The subject of the line.
    package var channel: String
    /// The line's severity.
    package var priority: String
    /// The text of the line.
    package var message: String
    /// The user of the dashboard who has made the change.
    package var user: String?
    /// The current name of the pool, and the namespace, if the line is about nothing else.
    package var pool: Name?
    package var namespace: Name?

    init(_ line: LogLine, in channel: LogLine.Channel, map: OSDMap) {
        stamp = Text.time(line.seconds)
        name = line.monitor.isEmpty ? "client" : "mon.\(line.monitor)"
        seq = line.number
        self.channel = channel.rawValue
        priority = line.level.mark
        message = line.text
        (user, pool, namespace) = (line.user, line.pool.flatMap { map.pools[$0]?.name }, line.namespace)
    }

    /// The line as text for people.
    package var text: String { "\(stamp) \(name) \(seq) : \(channel) \(priority) \(message)" }
}
