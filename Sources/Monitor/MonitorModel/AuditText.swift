import Wire

/// Prepares the text of clients for the audit log.
package enum AuditText {
    /// One line of bounded length.
    package static func cut(_ text: String) -> String {
        Text.clean(String(text.unicodeScalars.prefix(MonitorBounds.line)))
    }

    /// A value between quotes, which cannot end them and add fields of its own.
    package static func field(_ text: String) -> String {
        Text.short(String(text.unicodeScalars.prefix(MonitorBounds.line).map { $0 == "'" ? "?" : Character($0) }))
    }

    /// An error without the clauses that recommend a command. Advice holds only at the moment of the failure: later,
    /// the same command may destroy newer data.
    package static func cause(of error: String) -> String {
        var end = error.endIndex
        for separator in [": ", "; ", ", so "].flatMap({ error.ranges(of: $0) }) where separator.lowerBound < end {
            let clause = error[separator.upperBound...].prefix { $0 != ":" && $0 != ";" }
            let words = (clause.split(separator: ", so ").first ?? "").split { $0 == " " || $0 == "," }
            if words.contains(where: { ["run", "repeat", "again"].contains($0) || $0.hasPrefix("`") }) {
                end = separator.lowerBound
            }
        }
        return String(error[..<end])
    }
}
