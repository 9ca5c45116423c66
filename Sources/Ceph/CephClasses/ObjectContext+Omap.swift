import ObjectClass
import Protocol
import Storage
import Wire

/// What the classes for Ceph's clients do with an object: mostly they read and write its omap.
extension ObjectContext {
    /// The value of a key; nil where there is none. ENOENT when there is no object.
    func value(_ key: Bytes) throws(ClassFailure) -> Bytes? { try values([key])[key] }

    /// The values of those keys that there are.
    func values(_ keys: [Bytes]) throws(ClassFailure) -> [Bytes: Bytes] {
        let output = try perform(.getOmap(keys: keys))
        let entries = try stored(output) { r throws(WireError) in
            try r.readArray(atMost: keys.count) { r throws(WireError) in try KeyValue(from: &r) }
        }
        return Dictionary(entries.map { ($0.key, $0.value) }) { $1 }
    }

    /// Entries whose keys begin so, after that of `after`, without what they begin with: `limit` at most, 0 for as many as there are.
    func entries(after: Bytes = .empty, prefix: Bytes, limit: UInt64 = 0) throws(ClassFailure) -> [KeyValue] {
        var found: [KeyValue] = []
        let wanted = limit == 0 ? Int.max : Int(clamping: limit)
        var last = after.isEmpty ? Bytes.empty : Bytes(prefix.array + after.array)
        while found.count < wanted {
            let count = UInt32(clamping: min(wanted - found.count, Int(OperationLimits.listing)))
            let output = try perform(.listOmap(after: last, prefix: prefix, limit: count))
            let (page, isCut) = try stored(output) { r throws(WireError) in
                (
                    try r.readArray(atMost: Int(count)) { r throws(WireError) in try KeyValue(from: &r) },
                    try r.readBool()
                )
            }
            found += page.map { KeyValue($0.key[prefix.count..<$0.key.count], $0.value) }
            guard isCut, let end = page.last else { break }
            last = end.key
        }
        return found
    }

    func set(_ entries: [KeyValue]) throws(ClassFailure) { try perform(.setOmap(entries: entries)) }

    func set(_ key: Bytes, _ value: Bytes) throws(ClassFailure) { try set([KeyValue(key, value)]) }

    func remove(_ keys: [Bytes]) throws(ClassFailure) { try perform(.removeOmap(keys: keys)) }
}

/// Reads what is stored; EIO where it makes no sense.
func stored<Value>(
    _ bytes: Bytes, _ body: (inout ByteReader) throws(WireError) -> Value
) throws(ClassFailure) -> Value {
    var reader = ByteReader(bytes)
    do throws(WireError) { return try body(&reader) } catch { throw .errno(Errno.inputOutput) }
}

/// Reads what a client has sent; EINVAL where it makes no sense.
func given<Value>(
    _ bytes: Bytes, _ body: (inout ByteReader) throws(WireError) -> Value
) throws(ClassFailure) -> Value {
    var reader = ByteReader(bytes)
    do throws(WireError) { return try body(&reader) } catch { throw .errno(Errno.invalid) }
}

/// The class `ceph.rbd`, whose methods are registered in several places.
struct ImageClass {
    static let name = "ceph.rbd"

    var classes: ObjectClasses

    /// A method that changes nothing.
    mutating func reads(_ method: String, _ body: @escaping ObjectClasses.Body) {
        classes.register(Self.name, method, changes: false, body)
    }

    /// A method that changes its object.
    mutating func changes(_ method: String, _ body: @escaping ObjectClasses.Body) {
        classes.register(Self.name, method, changes: true, body)
    }
}
