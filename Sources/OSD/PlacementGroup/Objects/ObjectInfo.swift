import Protocol
import Storage
import Wire

/// What a PG keeps with each object, in the attribute `_` as in RADOS: its version, and digests of its other
/// metadata. So a copy can verify on its own that it is what was written. The store keeps the checksums of the data.
///
/// | bytes | field |
/// |---|---|
/// | 12 | version |
/// | 8 | when it was changed |
/// | 4, 4 | digests of attributes and omap |
/// | 1 | flags |
/// | 4 | CRC-32C of these fields as four numbers |
/// | 12, 4 | only in format 3: the version of the data, and its CRC-32C as two numbers |
struct ObjectInfo: Hashable {
    static var attribute: Name { FlatWrite.infoAttribute }

    /// The version of the last operation that changed the object.
    let version: Version
    /// The data is the same as at this version. It is older than `version` if only trims have changed a clone since,
    /// which needs `ClusterFeature.deltaTransfers`.
    private(set) var dataVersion: Version
    /// The time of the last change, by the primary's clock: nanoseconds since 1970.
    var modified: UInt64
    var digests: MetadataDigests
    /// Flags for snapshots and whiteouts.
    var flags: ObjectFlags = []
    /// True for an info in format 1, when names were compared by Unicode equivalence. An attribute that was set under
    /// two equivalent names had one value, but counted twice in the digest.
    private(set) var hasAmbiguousNames = false

    /// The info of an object that does not exist: its version is before all others.
    static let none = ObjectInfo(version: .zero, modified: 0, digests: .empty)

    init(
        version: Version, dataVersion: Version? = nil, modified: UInt64, digests: MetadataDigests,
        flags: ObjectFlags = []
    ) {
        self.flags = flags
        self.version = version
        self.dataVersion = dataVersion ?? version
        self.modified = modified
        self.digests = digests
    }

    /// Decodes the result of `encoded`, and verifies its checksum.
    init(decoding bytes: Bytes) throws(WireError) {
        self = try Self.decode(bytes, isChecked: true)
    }

    private static func decode(_ bytes: Bytes, isChecked: Bool) throws(WireError) -> ObjectInfo {
        var reader = ByteReader(bytes)
        return try reader.versioned("object info", supported: 3) { r, version throws(WireError) in
            var info = ObjectInfo(
                version: try Version(from: &r), modified: try r.readU64(), digests: try MetadataDigests(from: &r),
                flags: ObjectFlags(rawValue: try r.readU8()))
            info.hasAmbiguousNames = version < 2
            let check = try r.readU32()
            guard !isChecked || check == info.check else { throw WireError("object info fails its checksum") }
            guard version >= 3 else { return info }
            info.dataVersion = try Version(from: &r)
            guard try r.readU32() == info.dataVersionCheck || !isChecked else {
                throw WireError("the version of an object's data fails its checksum")
            }
            return info
        }
    }

    /// Checksum over the fields, as a sequence of numbers.
    private var check: UInt32 {
        var fields = (
            UInt64(version.epoch.rawValue) | UInt64(flags.rawValue) << 32, version.counter, modified,
            UInt64(digests.attributes) << 32 | UInt64(digests.omap)
        )
        return withUnsafeBytes(of: &fields) { Checksum.crc32c($0) }
    }

    private var dataVersionCheck: UInt32 {
        withUnsafeBytes(of: (UInt64(dataVersion.epoch.rawValue), dataVersion.counter)) { Checksum.crc32c($0) }
    }

    var encoded: Bytes {
        .encoding(capacity: 40) { writer in
            writer.versioned(hasAmbiguousNames ? 1 : dataVersion == version ? 2 : 3) {
                version.encode(into: &$0)
                $0.writeU64(modified)
                digests.encode(into: &$0)
                $0.writeU8(flags.rawValue)
                $0.writeU32(check)
                guard dataVersion != version else { return }
                dataVersion.encode(into: &$0)
                $0.writeU32(dataVersionCheck)
            }
        }
    }

    /// The digests that are valid for an object with these attributes.
    func digests(having attributes: [Attribute]) -> MetadataDigests {
        guard hasAmbiguousNames, attributes.contains(where: { !$0.name.isASCII }) else { return digests }
        return MetadataDigests(attributes: MetadataDigest.of(attributes), omap: digests.omap)
    }

    /// Decodes the info attribute for use by operations. An undecodable value means a broken store, and stops the OSD.
    static func decodeOrStop(_ bytes: Bytes) -> ObjectInfo {
        do {
            return try decode(bytes, isChecked: false)
        } catch {
            preconditionFailure("object info of \(bytes.count) bytes: \(error)")
        }
    }
}

/// The flags in an object's info.
struct ObjectFlags: OptionSet, Hashable, Sendable {
    let rawValue: UInt8

    /// Snapshots refer to the object: a head has a `SnapSet`, a clone a `CloneRecord`.
    static let hasSnapshots = ObjectFlags(rawValue: 1)
    /// The object was removed; this head exists only for its clones.
    static let isWhiteout = ObjectFlags(rawValue: 2)
}

/// Digests of an object's attributes and omap. They are sums, so a change updates them without reading the rest.
enum MetadataDigest {
    /// What an attribute adds to the sum.
    static func of(_ name: Name, _ value: Bytes) -> UInt32 {
        var name = name.text
        return mix(name.withUTF8 { Checksum.crc32c(UnsafeRawBufferPointer($0)) }, value)
    }

    /// What an omap entry adds to the sum.
    static func of(_ key: Bytes, _ value: Bytes) -> UInt32 { mix(Checksum.crc32c(key), value) }

    static func of(_ attributes: [Attribute]) -> UInt32 {
        attributes.reduce(0) { $1.name == ObjectInfo.attribute ? $0 : $0 &+ of($1.name, $1.value) }
    }

    /// CRCs are linear, so their sum alone would let a pair of errors cancel out.
    private static func mix(_ key: UInt32, _ value: Bytes) -> UInt32 {
        var z = UInt64(key) << 32 | UInt64(Checksum.crc32c(value, after: UInt32(truncatingIfNeeded: value.count)))
        z = (z ^ (z >> 30)) &* 0xbf58_476d_1ce4_e5b9
        z = (z ^ (z >> 27)) &* 0x94d0_49bb_1331_11eb
        return UInt32(truncatingIfNeeded: z ^ (z >> 31))
    }
}
