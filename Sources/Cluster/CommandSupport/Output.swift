import Reports
import Wire

/// How a command shows its result.
package struct Output: Sendable {
    /// A format of results.
    package enum Format: String, CaseIterable, Sendable {
        /// Human-readable text.
        case plain
        /// For programs.
        case json
        case xml
        case yaml
    }

    package var format: Format
    /// Whether JSON or XML is formatted over several lines.
    package var isPretty: Bool
    private let write: @Sendable (String) -> Void
    private let onMessage: (@Sendable (String) -> Void)?

    /// `write` receives text that includes its newlines. Messages that are not results go to `onMessage`. If
    /// `onMessage` is nil, they are mixed with the plain-text results.
    package init(
        format: Format, isPretty: Bool, write: @escaping @Sendable (String) -> Void,
        onMessage: (@Sendable (String) -> Void)? = nil
    ) {
        self.format = format
        self.isPretty = isPretty
        self.write = write
        self.onMessage = onMessage
    }

    /// For answers without a text form: JSON, unless another format is requested.
    package var asStructured: Output {
        format == .plain ? Output(format: .json, isPretty: isPretty, write: write, onMessage: onMessage) : self
    }

    /// Prints a message about what was done, if it is not empty.
    package func printMessage(_ line: String) {
        guard !line.isEmpty else { return }
        if let onMessage { onMessage(line + "\n") } else { show(line: line) }
    }

    /// Prints a line of a result, only in the plain format.
    package func show(line: String) {
        guard format == .plain, !line.isEmpty else { return }
        write(line + "\n")
    }

    /// Whether messages are separate from results.
    package var separatesMessages: Bool { onMessage != nil }

    /// Writes a string that one of the `text` methods has returned.
    package func show(text: String) { if !text.isEmpty { write(text) } }

    /// The text of a report that has its own plain and JSON forms.
    package func text(_ reply: CephReport, as names: XMLNames) -> String {
        let text =
            switch format {
            case .plain: reply.text
            case .json: isPretty ? reply.pretty : reply.json
            case .xml: XMLText.of(Bytes(reply.json), names, isPretty: isPretty)
            case .yaml: YAMLText.of(Bytes(reply.json))
            }
        return text.isEmpty || text.hasSuffix("\n") ? text : text + "\n"
    }

    /// Shows a result: as JSON or YAML, as XML with these names, or as the text that `plain` returns.
    package func show<Result: Report>(
        _ result: Result, as names: XMLNames = XMLNames("report"), endsLine: Bool = true, plain: (Result) -> String
    ) {
        let text = text(result, as: names, endsLine: endsLine, plain)
        if !text.isEmpty { write(text) }
    }

    /// The text that `show` writes.
    package func text<Result: Report>(
        _ result: Result, as names: XMLNames = XMLNames("report"), endsLine: Bool = true, _ plain: (Result) -> String
    ) -> String {
        switch format {
        case .plain:
            let text = plain(result)
            return text.isEmpty || text.hasSuffix("\n") || !endsLine ? text : text + "\n"
        case .json: return String(result.json(pretty: isPretty)) + "\n"
        case .xml: return XMLText.of(result.json(), names, isPretty: isPretty) + "\n"
        case .yaml: return YAMLText.of(result.json())
        }
    }
}

/// A report that consists of a single value.
package struct SingleValueReport<Value: Codable>: Report {
    package var value: Value
    package init(_ value: Value) { self.value = value }
    package init(from decoder: any Decoder) throws { value = try decoder.singleValueContainer().decode(Value.self) }
    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(value)
    }
}
