extension String {
    /// The text of a file that a person has saved: in UTF-8 or UTF-16, with or without a byte order mark. Every line end
    /// becomes `\n`.
    package init(saved bytes: Bytes) {
        var scalars = (String(savedAsUTF16: bytes) ?? String(bytes)).unicodeScalars[...]
        if scalars.first == "\u{feff}" { scalars.removeFirst() }
        self.init(String(scalars).map { $0 == "\r\n" || $0 == "\r" ? "\n" : $0 })
    }

    /// Nil if the bytes are not UTF-16. Without a byte order mark, the first letter decides, since a text begins with an
    /// ASCII letter and contains no zeros.
    package init?(savedAsUTF16 bytes: Bytes) {
        let isLittle: Bool
        switch (bytes.count > 1 ? bytes[0] : 0xff, bytes.count > 1 ? bytes[1] : 0xff) {
        case (0xff, 0xfe), (1..., 0): isLittle = true
        case (0xfe, 0xff), (0, 1...): isLittle = false
        default: return nil
        }
        let units = (0..<bytes.count / 2).lazy.map { unit in
            let (first, second) = (UInt16(bytes[2 * unit]), UInt16(bytes[2 * unit + 1]))
            return isLittle ? second << 8 | first : first << 8 | second
        }
        self.init(decoding: units, as: UTF16.self)
    }
}
