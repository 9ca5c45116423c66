import JSONTree
import Wire

/// Divides what a command prints on its terminal into progress, a result in JSON, and other lines.
package struct Transcript: Sendable {
    package private(set) var progress: Double?
    /// The last line of JSON.
    package private(set) var json: Bytes?
    /// The last complete lines.
    package private(set) var lines: [String] = []
    private var partial: [UInt8] = []

    package static let lineLimit = 5
    package static let lineBytes = 4096
    /// A plan names everything that is lost.
    private static let jsonBytes = 16 << 20
    private static let afterPercentage = "% complete..."

    package init() {}

    package var result: JSONValue? { json.flatMap { $0.count > Self.lineBytes ? nil : JSONValue(parsing: $0) } }

    private var isInJSON: Bool { partial.first == UInt8(ascii: "{") }

    package mutating func append(_ bytes: some Sequence<UInt8>) {
        for byte in bytes {
            if byte == UInt8(ascii: "\n") || byte == UInt8(ascii: "\r") {
                endLine()
            } else if partial.count < (isInJSON ? Self.jsonBytes : Self.lineBytes) {
                partial.append(byte)
            }
        }
        // A line of progress has no end until the next one begins.
        if !isInJSON { _ = takeProgress(from: String(decoding: partial, as: UTF8.self)) }
    }

    /// Removes the last line, in which a failed command gives its reason.
    package mutating func takeError() -> String? { lines.popLast() }

    private mutating func endLine() {
        defer { partial = [] }
        guard !isInJSON else { return json = Bytes(partial) }
        let line = takeProgress(from: String(decoding: partial, as: UTF8.self)).trimmingPrefix("nacre: ")
        if !line.isEmpty { lines = lines.suffix(Self.lineLimit - 1) + [String(line)] }
    }

    /// Reads the text of a `ProgressLine`, and returns what follows it. Only progress lines begin with a capital.
    private mutating func takeProgress(from line: String) -> Substring {
        let status = line.drop { $0 != ":" }.dropFirst(2)
        guard line.first?.isUppercase == true else { return line[...] }
        if status == "failed." { return "" }
        let (digits, rest) = (status.prefix(while: \.isNumber), status.drop(while: \.isNumber))
        guard let percent = Double(digits), rest.hasPrefix(Self.afterPercentage) else { return line[...] }
        progress = percent / 100
        return rest.trimmingPrefix(Self.afterPercentage).trimmingPrefix("done.")
    }
}
