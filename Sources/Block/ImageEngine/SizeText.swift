import Wire

/// Sizes as people write them.
public enum SizeText {
    /// Parses an integer with an optional suffix: B, or K, M, G, T, P or E, also written as in `Ki`, `KB` and `KiB`.
    /// All are powers of 1024. Without a suffix, the number counts units of `unit` bytes. Throws EINVAL for anything
    /// else, for 0 unless it is allowed, and if the result is too large.
    public static func parse(
        _ text: String, unit: UInt64, what: String = "size", allowsZero: Bool = false
    ) throws(RBDError) -> ByteCount {
        let shown = ImageSpec.shown(text)
        guard !text.hasPrefix("-") else { throw .invalid("\(what) '\(shown)' is negative: give a size above 0") }
        let unsigned = text.hasPrefix("+") ? text.dropFirst() : text[...]
        let digits = unsigned.prefix { $0.isASCII && $0.isNumber }
        guard !digits.isEmpty, let factor = ByteCount.factor(of: unsigned.dropFirst(digits.count), unit: unit) else {
            throw .invalid("\(what) '\(shown)' is not a size: give a whole number with B, K, M, G, T, P or E")
        }
        guard let number = UInt64(digits), !number.multipliedReportingOverflow(by: factor).overflow else {
            throw .invalid("\(what) '\(shown)' is too large: it does not fit into 64 bits")
        }
        guard number > 0 || allowsZero else { throw .invalid("\(what) is 0: give a size above 0") }
        return ByteCount(number * factor)
    }

    /// Parses an image's size as `--size` takes it: in MiB without a suffix, and checked against the limits of images.
    public static func parseImageSize(_ text: String) throws(RBDError) -> ByteCount {
        let size = try parse(text, unit: 1 << 20, allowsZero: true)
        try checkImageSize(size)
        return size
    }

    /// Parses an object size as `--object-size` takes it: in bytes without a suffix. Returns its power of two.
    public static func parseObjectSize(_ text: String) throws(RBDError) -> UInt8 {
        let size = try parse(text, unit: 1, what: "object size")
        guard size.rawValue.nonzeroBitCount == 1,
            ImageLimits.order.contains(UInt8(size.rawValue.trailingZeroBitCount))
        else { throw .invalid("object size '\(text)' is not possible: give a power of two from 4K to 32M") }
        return UInt8(size.rawValue.trailingZeroBitCount)
    }

    package static func checkImageSize(_ size: ByteCount) throws(RBDError) {
        guard ImageLimits.size.contains(size) else {
            throw .invalid("size of \(size) bytes is not possible: give up to 4E")
        }
    }
}
