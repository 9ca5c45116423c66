extension ByteCount {
    /// The factor for the suffix of a size: B, or K, M, G, T, P or E, which may continue as in `Ki`, `KB` and `KiB`.
    /// All are powers of 1024. Without a suffix it is `unit`; nil for any other.
    public static func factor(of suffix: Substring, unit: UInt64 = 1) -> UInt64? {
        guard let first = suffix.first else { return unit }
        let rest = suffix.dropFirst().lowercased()
        if first.uppercased() == "B" { return rest.isEmpty ? 1 : nil }
        guard let power = ["K", "M", "G", "T", "P", "E"].firstIndex(of: first.uppercased()),
            ["", "i", "b", "ib"].contains(rest)
        else { return nil }
        return 1 << UInt64(10 * (power + 1))
    }
}
