import Protocol
import Wire

/// Text that users type, for all services.
package enum TypedText {
    /// Parses an integer with an optional suffix, such as `K` or `GiB`. Without a suffix, the number counts units of
    /// `unit` bytes. Throws EINVAL with a message that names `what`.
    package static func size(
        _ text: String, unit: UInt64, what: String, allowsZero: Bool
    ) throws(RADOSError) -> ByteCount {
        let formatted = Self.shown(text)
        guard !text.hasPrefix("-") else {
            throw invalidArgumentError("\(what) '\(formatted)' is negative: give a size above 0")
        }
        let unsigned = text.hasPrefix("+") ? text.dropFirst() : text[...]
        let digits = unsigned.prefix { $0.isASCII && $0.isNumber }
        guard !digits.isEmpty, let factor = ByteCount.factor(of: unsigned.dropFirst(digits.count), unit: unit) else {
            throw invalidArgumentError(
                "\(what) '\(formatted)' is not a size: give a whole number with B, K, M, G, T, P or E")
        }
        guard let number = UInt64(digits), !number.multipliedReportingOverflow(by: factor).overflow else {
            throw invalidArgumentError("\(what) '\(formatted)' is too large: it does not fit into 64 bits")
        }
        guard number > 0 || allowsZero else { throw invalidArgumentError("\(what) is 0: give a size above 0") }
        return ByteCount(number * factor)
    }

    /// A name for a message: on one line, and cut if it is long.
    package static func shown(_ name: String) -> String {
        var text = ""
        for scalar in name.unicodeScalars.prefix(64) {
            text.unicodeScalars.append(
                scalar.value < 0x20 || (0x7f...0x9f).contains(scalar.value) ? "?" : scalar)
        }
        return name.unicodeScalars.count > 64 ? text + "…" : text
    }

    private static func invalidArgumentError(_ text: String) -> RADOSError { RADOSError(errno: Errno.invalid, text) }
}
