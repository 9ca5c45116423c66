import ObjectClass
import Protocol
import Storage
import Wire

/// Omap helpers for the Ceph object classes.
extension ObjectContext {
    /// The value of a key; nil where there is none. ENOENT when there is no object.
    func omapValue(_ key: Bytes) throws(ClassFailure) -> Bytes? { try omapValues([key])[key] }

    /// The values of the keys that exist.
    func omapValues(_ keys: [Bytes]) throws(ClassFailure) -> [Bytes: Bytes] {
        let output = try perform(.getOmap(keys: keys))
        let entries = try decodeStored(output) { r throws(WireError) in
            try r.readArray(atMost: keys.count) { r throws(WireError) in try KeyValue(from: &r) }
        }
        return Dictionary(entries.map { ($0.key, $0.value) }) { $1 }
    }

    /// The entries with `prefix` that follow `after`, with the prefix removed from their keys. A `limit` of 0 means no
    /// limit.
    func omapEntries(after: Bytes = .empty, prefix: Bytes, limit: UInt64 = 0) throws(ClassFailure) -> [KeyValue] {
        var found: [KeyValue] = []
        let wanted = limit == 0 ? Int.max : Int(clamping: limit)
        var last = after.isEmpty ? Bytes.empty : Bytes(prefix.array + after.array)
        while found.count < wanted {
            let count = UInt32(clamping: min(wanted - found.count, Int(OperationLimits.listing)))
            let output = try perform(.listOmap(after: last, prefix: prefix, limit: count))
            let (page, isDisconnected) = try decodeStored(output) { r throws(WireError) in
                (
                    try r.readArray(atMost: Int(count)) { r throws(WireError) in try KeyValue(from: &r) },
                    try r.readBool()
                )
            }
            found += page.map { KeyValue($0.key[prefix.count..<$0.key.count], $0.value) }
            guard isDisconnected, let end = page.last else { break }
            last = end.key
        }
        return found
    }

    func setOmap(_ entries: [KeyValue]) throws(ClassFailure) { try perform(.setOmap(entries: entries)) }

    func setOmap(_ key: Bytes, _ value: Bytes) throws(ClassFailure) { try setOmap([KeyValue(key, value)]) }

    func removeOmapKeys(_ keys: [Bytes]) throws(ClassFailure) { try perform(.removeOmap(keys: keys)) }
}

/// Decodes stored data; EIO if it is malformed.
func decodeStored<Value>(
    _ bytes: Bytes, _ body: (inout ByteReader) throws(WireError) -> Value
) throws(ClassFailure) -> Value {
    var reader = ByteReader(bytes)
    do throws(WireError) { return try body(&reader) } catch { throw .errno(Errno.inputOutput) }
}

/// Decodes a client's input; EINVAL if it is malformed.
func decodeInput<Value>(
    _ bytes: Bytes, _ body: (inout ByteReader) throws(WireError) -> Value
) throws(ClassFailure) -> Value {
    var reader = ByteReader(bytes)
    do throws(WireError) { return try body(&reader) } catch { throw .errno(Errno.invalid) }
}

/// The class `ceph.rbd`, whose methods are registered in several places.
struct ImageClass {
    static let name = "ceph.rbd"

    var classes: ObjectClasses

    /// Registers a read-only method.
    mutating func registerRead(_ method: String, _ body: @escaping ObjectClasses.Body) {
        classes.register(Self.name, method, changes: false, body)
    }

    /// Registers a method that changes its object.
    mutating func registerWrite(_ method: String, _ body: @escaping ObjectClasses.Body) {
        classes.register(Self.name, method, changes: true, body)
    }
}
