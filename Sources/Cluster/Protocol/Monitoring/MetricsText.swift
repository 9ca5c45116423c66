import Wire

/// Metrics in the text format that Prometheus reads, version 0.0.4: a description of each metric, and then a line for
/// each combination of labels.
package struct MetricsText: Sendable {
    /// The type of a metric.
    package enum Kind: String, Sendable {
        /// Goes up and down.
        case gauge
        /// Only grows, until the daemon that counts restarts.
        case counter
        /// Gauge or counter, for programs that expect the type `untyped`.
        case untyped
        case histogram
    }

    /// The labels of a value, in order. Users choose some of them.
    package typealias Labels = [(name: String, value: String)]

    private var bytes: [UInt8] = []
    private var name: [UInt8] = []

    package init() {}

    /// The text.
    package var text: Bytes { Bytes(bytes) }

    /// Begins a metric. The lines that follow belong to it.
    package mutating func begin(_ name: String, _ kind: Kind, _ help: String) {
        self.name = Array(name.utf8)
        bytes += "# HELP \(name) \(help)\n# TYPE \(name) \(kind.rawValue)\n".utf8
    }

    /// Writes a line with an integer. `ending` is the name suffix of a histogram's series.
    package mutating func add(_ labels: Labels, _ value: UInt64, ending: String = "") {
        appendLine(labels, ending, "\(value)")
    }

    /// Writes a line with any number.
    package mutating func add(_ labels: Labels, _ value: Double, ending: String = "") {
        appendLine(labels, ending, value.isFinite ? "\(value)" : "0")
    }

    /// Writes the durations of requests as a histogram, in seconds.
    package mutating func add(_ labels: Labels, _ times: OperationTimes) {
        var sum: UInt64 = 0
        for (edge, count) in zip(OperationTimes.edges, times.counts) {
            sum &+= count
            add(labels + [("le", "\(Double(edge) / 1e6)")], sum, ending: "_bucket")
        }
        add(labels + [("le", "+Inf")], times.count, ending: "_bucket")
        add(labels, Double(times.sum) / 1e6, ending: "_sum")
        add(labels, times.count, ending: "_count")
    }

    private mutating func appendLine(_ labels: Labels, _ ending: String, _ value: String) {
        bytes += name
        bytes += ending.utf8
        if !labels.isEmpty {
            bytes.append(UInt8(ascii: "{"))
            for (index, label) in labels.enumerated() {
                if index > 0 { bytes.append(UInt8(ascii: ",")) }
                bytes += label.name.utf8
                bytes += [UInt8(ascii: "="), UInt8(ascii: "\"")]
                appendEscaped(label.value)
                bytes.append(UInt8(ascii: "\""))
            }
            bytes.append(UInt8(ascii: "}"))
        }
        bytes.append(UInt8(ascii: " "))
        bytes += value.utf8
        bytes.append(UInt8(ascii: "\n"))
    }

    /// Appends a label value with escapes. An unescaped quote in one name would make the whole text invalid.
    private mutating func appendEscaped(_ value: String) {
        for byte in value.utf8 {
            switch byte {
            case UInt8(ascii: "\\"), UInt8(ascii: "\""): bytes += [UInt8(ascii: "\\"), byte]
            case UInt8(ascii: "\n"): bytes += [UInt8(ascii: "\\"), UInt8(ascii: "n")]
            default: bytes.append(byte)
            }
        }
    }
}
