import FoundationEssentials
import JSONTree
import Wire

/// The reply to a command, as JSON. The fields have the names that administrators' scripts know, in snake case.
package protocol Report: Codable {}

extension Report {
    /// The report as JSON, its keys sorted.
    package func json(pretty: Bool = false) -> Bytes {
        let encoder = JSONEncoder()
        encoder.keyEncodingStrategy = .convertToSnakeCase
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        do {
            let json = [UInt8](try encoder.encode(self))
            return Bytes(pretty ? JSONLayout.pretty(json) : json)
        } catch {
            preconditionFailure("a report does not encode: \(error)")
        }
    }

    /// Decodes a report from JSON. Throws `WireError` if it is a different report.
    package init(json: Bytes) throws(WireError) {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        do {
            self = try decoder.decode(Self.self, from: Data(json.array))
        } catch {
            throw WireError("the monitor's answer is not the expected JSON: \(error)")
        }
    }
}

extension Array: Report where Element: Codable {}

/// A report with a text form for people.
package protocol ReadableReport: Report {
    /// The report as text.
    var text: String { get }
}

extension Array: ReadableReport where Element: Codable & CustomStringConvertible {
    /// One line for each element.
    package var text: String { map { "\($0)\n" }.joined() }
}
