import Glibc
import Protocol
import Wire

/// Helpers for message text. They make text from peers safe to print in one line.
package enum Text {
    /// Cuts a message to the limit of a reply. A longer one could not be decoded, and its sender would repeat the
    /// request forever.
    package static func truncated(_ message: String) -> String {
        guard message.utf8.count > MonitorLimits.message else { return message }
        let end = String.UnicodeScalarView(message.unicodeScalars.prefix(MonitorLimits.message / 4 - 3))
        return String(end) + "..."
    }

    package static func short(_ name: Name) -> String { short(name.text) }

    /// At most 80 characters, without control characters.
    package static func short(_ text: String) -> String {
        let clean = clean(text)
        return clean.count <= 80 ? clean : String(clean.prefix(77)) + "..."
    }

    /// Replaces characters that would break the line or start a terminal control sequence.
    package static func clean(_ text: String) -> String {
        String(
            text.unicodeScalars.map { $0.value < 0x20 || (0x7f...0x9f).contains($0.value) ? "?" : Character($0) })
    }

    /// A word as it is typed in a shell.
    package static func shellWord(_ word: String) -> String {
        let isPlain = word.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_./@:,=+".contains($0)) }
        let parts = word.split(atByte: "'", omittingEmptySubsequences: false)
        return isPlain ? word : "'" + parts.joined(separator: #"'\''"#) + "'"
    }

    /// A time in ISO 8601 with the time zone of UTC.
    package static func time(_ seconds: UInt64) -> String {
        var (time, parts) = (time_t(clamping: seconds), tm())
        gmtime_r(&time, &parts)
        var buffer = [CChar](repeating: 0, count: 64)
        strftime(&buffer, 64, "%Y-%m-%dT%H:%M:%S+0000", &parts)
        return String(decoding: buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
