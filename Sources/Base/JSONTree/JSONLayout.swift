/// Formats JSON over several lines like Ceph's programs, because scripts search for `"key": value`.
package enum JSONLayout {
    private static let indentWidth = 4

    /// Puts each value on its own line. The input must have no blanks between its parts.
    package static func pretty(_ json: [UInt8]) -> [UInt8] {
        var text: [UInt8] = []
        text.reserveCapacity(json.count * 2)
        var scanner = JSONScanner()
        func newLine() {
            text += [UInt8(ascii: "\n")] + [UInt8](repeating: UInt8(ascii: " "), count: scanner.depth * indentWidth)
        }
        for (index, byte) in json.enumerated() {
            switch scanner.scan(byte) {
            case .open:
                text.append(byte)
                // Empty objects and arrays stay on one line. The ASCII code of a closing bracket is that of the opening
                // one plus 2.
                if index + 1 < json.count, json[index + 1] != byte + 2 { newLine() }
            case .close:
                if index > 0, json[index - 1] != byte - 2 { newLine() }
                text.append(byte)
            case .comma:
                text.append(byte)
                newLine()
            case .colon: text += [byte, UInt8(ascii: " ")]
            case nil: text.append(byte)
            }
        }
        return text
    }
}
