/// The alignment of a column.
package enum Alignment { case left, right }

/// Tables and numbers in the format that administrators know.
package enum TextFormat {
    /// A table with a line of titles, and columns as wide as their widest cell, two spaces apart; nothing without rows.
    package static func table(_ titles: [(String, Alignment)], _ rows: [[String]]) -> String {
        guard !rows.isEmpty else { return "" }
        let lines = [titles.map(\.0)] + rows
        let widths = titles.indices.map { column in lines.reduce(0) { max($0, width(of: $1[column])) } }
        return lines.reduce(into: "") { text, line in
            var cells = ""
            for (column, cell) in line.enumerated() {
                let padding = String(repeating: " ", count: widths[column] - width(of: cell))
                if column > 0 { cells += "  " }
                cells += titles[column].1 == .left ? cell + padding : padding + cell
            }
            while cells.last == " " { cells.removeLast() }
            text += cells + "\n"
        }
    }

    /// A time in UTC, to the second; a hyphen stands for never.
    package static func time(_ seconds: UInt64) -> String {
        seconds == 0 ? "-" : Text.time(seconds).replacing("+0000", with: "Z")
    }

    /// How many terminal columns a text takes.
    package static func width(of text: String) -> Int {
        text.reduce(0) { $0 + ($1.unicodeScalars.contains(where: isWide) ? 2 : 1) }
    }

    /// Characters that take two columns: the wide and full-width ones of Unicode's East Asian Width, and emoji.
    private static func isWide(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case ..<0x1100: false
        case 0x1100...0x115f, 0x2e80...0x303e, 0x3041...0x4dbf, 0x4e00...0xa4cf, 0xa960...0xa97f, 0xac00...0xd7a3,
            0xf900...0xfaff, 0xfe10...0xfe19, 0xfe30...0xfe6f, 0xff01...0xff60, 0xffe0...0xffe6, 0x17000...0x1b2ff,
            0x1f1e6...0x1f1ff, 0x20000...0x3fffd:
            true
        default: scalar.properties.isEmojiPresentation
        }
    }

    /// A number of bytes with three digits and a binary unit.
    package static func bytes(_ count: UInt64) -> String {
        var value = Double(count)
        var (unit, isWhole, size) = ("B", true, UInt64(1))
        for next in ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"] where value >= 1024 {
            value /= 1024
            size <<= 10
            (unit, isWhole) = (next, count % size == 0)
        }
        if isWhole || value >= 99.5 { return "\(Int(value.rounded())) \(unit)" }
        return "\(decimal(value, value >= 9.95 ? 0 : 1)) \(unit)"
    }

    /// A number with this many decimals.
    package static func decimal(_ value: Double, _ decimals: Int) -> String {
        guard decimals > 0 else { return "\(Int(value.rounded()))" }
        var scale = 1.0
        for _ in 0..<decimals { scale *= 10 }
        let digits = String(Int((value * scale).rounded()))
        let padded = String(repeating: "0", count: max(0, decimals + 1 - digits.count)) + digits
        return padded.dropLast(decimals) + "." + padded.suffix(decimals)
    }

    /// A number with at most six digits, without trailing zeros.
    package static func short(_ value: Double) -> String {
        guard value.isFinite, abs(value) < 1e6 else { return "\(value)" }
        if value == value.rounded() { return "\(Int(value))" }
        var text = decimal(abs(value), 6 - String(Int(abs(value))).count)
        while text.last == "0" { text.removeLast() }
        return (value < 0 ? "-" : "") + text
    }

    /// A number of seconds as hours, minutes and seconds, without the parts that are not needed.
    package static func duration(_ seconds: UInt64) -> String {
        if seconds >= 3600 { return "\(seconds / 3600) h \(seconds % 3600 / 60) min" }
        return seconds >= 60 ? "\(seconds / 60) min \(seconds % 60) s" : "\(seconds) s"
    }
}
