import Wire

/// Keys to read without waiting for the disk.
public enum KeyLookup: Sendable {
    /// One key, whose value is never empty.
    case key(Bytes)
    /// The keys in `lower ..< upper`. Use this only for keys that no range deletion has ever covered.
    case range(Bytes, Bytes)

    /// The keys that exist, in order, with their values.
    public typealias Found = [(key: Bytes, value: Bytes)]
}

extension KeyReader {
    /// Looks keys up, and waits for the disk if necessary.
    public func find(_ lookup: KeyLookup) throws(KeyValueError) -> KeyLookup.Found {
        switch lookup {
        case .key(let key):
            return try value(key).map { [(key, $0)] } ?? []
        case .range(let lower, let upper):
            var found: KeyLookup.Found = []
            try scanRemovedSingly(from: lower, to: upper) { key, value in
                found.append((key, value))
                return true
            }
            return found
        }
    }
}
