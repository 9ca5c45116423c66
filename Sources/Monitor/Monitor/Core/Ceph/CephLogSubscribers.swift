import CephWire
import Protocol
import Wire

/// The Ceph clients that subscribe to the cluster log, such as `ceph -w`, and their positions in it. Each line counts
/// as one log version.
struct CephLogSubscribers {
    private struct Subscriber {
        var level: LogLine.Level
        /// The first log version that the client lacks; 0 for a new subscriber.
        var next: UInt64
    }

    /// New lines for a client, and the log version that they bring it to.
    struct LogUpdate {
        var session: SessionID
        var lines: [CephLogLine]
        var version: UInt64
    }

    private var subscribers: [SessionID: Subscriber] = [:]

    /// Log levels by subscription name.
    private static let levels: [String: LogLine.Level] = [
        "log-debug": .debug, "log-info": .info, "log-sec": .warning, "log-warn": .warning, "log-error": .error,
    ]

    var sessions: [SessionID] { subscribers.keys.sorted() }

    /// Returns false if the subscription is not for the log.
    mutating func add(_ session: SessionID, _ subscription: CephMonitorRequest.Subscription) -> Bool {
        guard let level = Self.levels[subscription.name] else { return false }
        subscribers[session] = Subscriber(level: level, next: subscription.start)
        return true
    }

    mutating func remove(_ session: SessionID) { subscribers[session] = nil }

    /// The lines that each client does not have yet. A new subscriber gets the newest line, which confirms its
    /// subscription.
    mutating func pendingUpdates(_ lines: [LogLine]) -> [LogUpdate] {
        let version = lines.last.map { $0.number + 1 } ?? 0
        return sessions.compactMap { session in
            guard let subscriber = subscribers[session], version >= subscriber.next else { return nil }
            subscribers[session]?.next = version + 1
            let known = lines.filter { $0.level.rawValue >= subscriber.level.rawValue }
            let new = subscriber.next == 0 ? known.suffix(1) : known.filter { $0.number + 1 >= subscriber.next }[...]
            return new.isEmpty ? nil : LogUpdate(session: session, lines: new.map(CephLogLine.init), version: version)
        }
    }
}

extension CephLogLine {
    fileprivate init(_ line: LogLine) {
        let level: Level =
            switch line.level {
            case .debug: .debug
            case .info: .info
            case .warning: .warning
            case .error: .error
            }
        self.init(
            line.text, level, seconds: line.seconds, number: line.number,
            monitor: line.monitor.isEmpty ? nil : line.monitor)
    }
}
