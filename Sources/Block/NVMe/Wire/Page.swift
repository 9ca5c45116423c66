import Wire

/// A data structure of Identify or Get Log Page: little-endian fields at fixed offsets, and zeros between them.
struct Page {
    private(set) var bytes: [UInt8]

    init(count: Int) { bytes = [UInt8](repeating: 0, count: count) }

    @inline(never)
    mutating func set(_ offset: Int, size: Int = 1, _ value: Int) {
        for index in 0..<size { bytes[offset + index] = UInt8(truncatingIfNeeded: value >> (8 * index)) }
    }

    @inline(never)
    mutating func set(_ offset: Int, _ value: Bytes) {
        for index in 0..<value.count { bytes[offset + index] = value[index] }
    }

    /// Cuts the text to the field's size, or pads it.
    @inline(never)
    mutating func set(_ offset: Int, size: Int, text: String, padding: UInt8 = UInt8(ascii: " ")) {
        let text = Bytes(text)
        for index in 0..<size { bytes[offset + index] = index < text.count ? text[index] : padding }
    }
}
