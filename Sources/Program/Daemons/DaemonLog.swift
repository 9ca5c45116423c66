import Dispatch
import Logging
import Synchronization

/// The log of all daemons in this process, which is standard error.
package enum DaemonLog {
    private static let repeated = Mutex(RepeatedLines())

    /// Must be called once, before the first daemon.
    package static func begin() {
        LoggingSystem.bootstrap { label in DeduplicatingLog(stream: .standardError(label: label)) }
    }

    static func logger(_ name: String) -> Logger {
        var logger = Logger(label: name)
        logger.logLevel = .notice
        return logger
    }

    /// Omits lines that were written shortly before.
    private struct DeduplicatingLog: LogHandler {
        var stream: StreamLogHandler

        func log(event: LogEvent) {
            let seconds = DispatchTime.now().uptimeNanoseconds / 1_000_000_000
            guard let line = repeated.withLock({ $0.filter("\(event.message)", at: seconds) }) else { return }
            var event = event
            event.message = "\(line)"
            stream.log(event: event)
        }

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { stream[metadataKey: key] }
            set { stream[metadataKey: key] = newValue }
        }
        var metadata: Logger.Metadata {
            get { stream.metadata }
            set { stream.metadata = newValue }
        }
        var metadataProvider: Logger.MetadataProvider? {
            get { stream.metadataProvider }
            set { stream.metadataProvider = newValue }
        }
        var logLevel: Logger.Level {
            get { stream.logLevel }
            set { stream.logLevel = newValue }
        }
    }
}

/// The lines of the last minute: a problem that persists gets one line per minute, however often it occurs.
package struct RepeatedLines {
    /// For how many seconds a line is not repeated.
    package static let pause: UInt64 = 60
    /// How many lines are remembered.
    package static let limit = 256

    private var lines: [String: (written: UInt64, leftOut: Int)] = [:]

    package init() {}

    /// The line to write, with the number of omitted repetitions; nil if it must be omitted now.
    package mutating func filter(_ line: String, at seconds: UInt64) -> String? {
        let key = Self.withoutPorts(line)
        let known = lines[key]
        if let known, seconds < known.written + Self.pause {
            lines[key]?.leftOut += 1
            return nil
        }
        if lines.count >= Self.limit { lines = lines.filter { seconds < $0.value.written + Self.pause } }
        if lines.count < Self.limit { lines[key] = (seconds, 0) }
        guard let known, known.leftOut > 0 else { return line }
        return "\(line) (\(known.leftOut) times more since the last such line)"
    }

    /// Removes port numbers, so that repeated lines compare equal. A peer uses another port for each retry.
    private static func withoutPorts(_ line: String) -> String {
        var text = ""
        var isPort = false
        for character in line {
            isPort = character == ":" || (isPort && character.isNumber)
            if !isPort || character == ":" { text.append(character) }
        }
        return text
    }
}
