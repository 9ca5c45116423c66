import Wire

/// Maps as files, compiled or text.
extension CRUSHMap {
    /// Reads a file in the compiled form or as text; the first bytes distinguish them. The text may be saved by any
    /// editor: as UTF-8 or UTF-16, with or without a byte-order mark, and with any line endings.
    public init(file bytes: Bytes) throws(CRUSHError) {
        if Self.isCompiled(bytes) {
            try self.init(compiled: bytes)
        } else if let text = String(savedAsUTF16: bytes) {
            try self.init(text: text)
        } else {
            self = try bytes.withUnsafeBytes { Self.parse($0) }.get()
        }
    }

    /// Reads the language of `crushtool -c`, see `text`. Throws on anything that is not a valid map; the error names
    /// line and column.
    ///
    /// Buckets may come in any order. Defaults are those of Ceph: tunables that the text does not set have the values
    /// of 2012, an item without a weight has the weight of the bucket or 1, and a bucket without a number gets the free
    /// one nearest to zero.
    public init(text: String) throws(CRUSHError) {
        var text = text
        let result = text.withUTF8 { utf8 in Self.parse(UnsafeRawBufferPointer(utf8)) }
        self = try result.get()
    }

    private static func parse(_ bytes: UnsafeRawBufferPointer) -> Result<CRUSHMap, CRUSHError> {
        do throws(CRUSHError) {
            guard bytes.count <= CRUSHLimits.fileBytes else {
                throw CRUSHError("\(bytes.count) bytes: a map has at most \(CRUSHLimits.fileBytes)")
            }
            let mark: [UInt8] = [0xef, 0xbb, 0xbf]
            var parser = try TextParser(
                bytes.starts(with: mark) ? UnsafeRawBufferPointer(rebasing: bytes[mark.count...]) : bytes)
            return .success(try parser.parseMap())
        } catch {
            return .failure(error)
        }
    }
}
