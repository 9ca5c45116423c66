import Protocol
import RADOS
import Storage
import Wire

/// Keys and values that users store with an image or a pool. Keys that begin with `conf_` are settings, see `ImageSetting`.
extension Images {
    /// The metadata of an image, in the order of keys. With `prefix`, only keys that begin with it.
    public func metadata(of name: Name, beginningWith prefix: String = "") async throws(RBDError) -> [Metadata] {
        try await ImageMetadata(store).metadata(of: try await info(name), beginningWith: prefix)
    }

    /// Sets the value of a key.
    public func setMetadata(_ key: String, to value: String, of name: Name) async throws(RBDError) {
        let entry = try Self.metadataEntry(key, value)
        try await store.changeHeader(of: try await info(name), [.setOmap(entries: [entry])])
    }

    /// Sets several metadata entries at once, for a copy of an image.
    public func setMetadata(_ metadata: [Metadata], of name: Name) async throws(RBDError) {
        for entry in metadata { try await setMetadata(entry.key, to: entry.value, of: name) }
    }

    /// Removes a key with its value. Throws ENOENT when the image does not have it.
    public func removeMetadata(_ key: String, of name: Name) async throws(RBDError) {
        let info = try await info(name)
        guard try await metadata(of: name, beginningWith: key).contains(where: { $0.key == key }) else {
            throw RBDError(
                errno: Errno.noEntry,
                "image '\(store.displayName(name))' has no metadata '\(ImageSpec.displayName(key))'")
        }
        try await store.changeHeader(of: info, [.removeOmap(keys: [ImageNaming.metadataKey(key)])])
    }

    /// The metadata of the pool, which all its namespaces share. Must be called on the pool's default namespace.
    public func poolMetadata(beginningWith prefix: String = "") async throws(RBDError) -> [Metadata] {
        try await ImageMetadata(store).poolMetadata(beginningWith: prefix)
    }

    /// Sets the value of a key of the pool.
    public func setPoolMetadata(_ key: String, to value: String) async throws(RBDError) {
        let entry = try Self.metadataEntry(key, value)
        try await store.perform(
            [.create(exclusive: false), .setOmap(entries: [entry])], on: ImageNaming.poolSettings, "")
    }

    /// Removes a key of the pool with its value. Throws ENOENT when it does not have it.
    public func removePoolMetadata(_ key: String) async throws(RBDError) {
        guard try await poolMetadata(beginningWith: key).contains(where: { $0.key == key }) else {
            throw RBDError(errno: Errno.noEntry, "pool '\(store.pool.name)' has no '\(ImageSpec.displayName(key))'")
        }
        try await store.perform([.removeOmap(keys: [ImageNaming.metadataKey(key)])], on: ImageNaming.poolSettings, "")
    }

    package static func metadataEntry(_ key: String, _ value: String) throws(RBDError) -> KeyValue {
        guard (1...ImageLimits.metadataKeyBytes).contains(key.utf8.count) else {
            throw .invalid("a key of \(key.utf8.count) bytes: give 1 to \(ImageLimits.metadataKeyBytes)")
        }
        guard value.utf8.count <= ImageLimits.metadataValueBytes else {
            throw .invalid("a value of \(value.utf8.count) bytes: the limit is \(ImageLimits.metadataValueBytes)")
        }
        return KeyValue(ImageNaming.metadataKey(key), Bytes(value))
    }
}

/// A key with its value.
public struct Metadata: Hashable, Sendable {
    public var key: String
    public var value: String

    public init(key: String, value: String) { (self.key, self.value) = (key, value) }
}
