/// The hash that turns an object's name into 32 bits: Bob Jenkins' hash of 1996 ("evahash", in the public domain).
/// RADOS uses it for pools by default, under the name `rjenkins`.
public enum StringHash {
    /// The hash of `name`: the same number as `osdmaptool --test-map-object` uses for the same bytes.
    public static func rjenkins(_ name: UnsafeRawBufferPointer) -> UInt32 {
        // The golden ratio. c begins with 0, since the optional "previous hash" of the original is never used.
        var a: UInt32 = 0x9e37_79b9
        var b = a
        var c: UInt32 = 0
        var position = 0
        while name.count - position >= 12 {
            a &+= loadWord(name, position)
            b &+= loadWord(name, position + 4)
            c &+= loadWord(name, position + 8)
            CRUSHHash.mix(&a, &b, &c)
            position += 12
        }
        // The lowest byte of c contains the length, so the bytes from the ninth on are one byte higher.
        var rest: (UInt32, UInt32, UInt32) = (0, 0, 0)
        withUnsafeMutableBytes(of: &rest) { $0.copyMemory(from: UnsafeRawBufferPointer(rebasing: name[position...])) }
        a &+= UInt32(littleEndian: rest.0)
        b &+= UInt32(littleEndian: rest.1)
        c &+= UInt32(littleEndian: rest.2) << 8
        c &+= UInt32(truncatingIfNeeded: name.count)
        CRUSHHash.mix(&a, &b, &c)
        return c
    }

    /// The hash of `name`.
    public static func rjenkins(_ name: [UInt8]) -> UInt32 {
        name.withUnsafeBytes { rjenkins($0) }
    }

    private static func loadWord(_ name: UnsafeRawBufferPointer, _ position: Int) -> UInt32 {
        UInt32(littleEndian: name.loadUnaligned(fromByteOffset: position, as: UInt32.self))
    }
}
