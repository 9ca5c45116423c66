import ImageFormat
import ObjectClass
import Protocol
import Storage
import Wire

/// Images that librbd fills from a file or a server while they are in use: `rbd migration prepare --import-only`. Until
/// the import is committed, only librbd can find the image's data. librbd migrations between images of this cluster are
/// not supported.
extension ImageClass {
    mutating func registerImports() {
        registerWrite("migration_set") { context, input throws(ClassFailure) in
            let source = try decodeInput(input) { r throws(WireError) in try ImportSource(from: &r) }
            let header = try StoredHeader(context)
            guard source.isOutside, context.level.supports(.externalImports) else { throw .errno(Errno.notSupported) }
            guard try !header.isImporting else { throw .errno(Errno.exists) }
            try header.requireAllowed(.changeHeader, context)
            try context.setOmap([
                KeyValue(ImageNaming.migration, source.encoded),
                KeyValue(ImageNaming.features, ImageNaming.number(try header.features | ImageFeature.importing)),
            ])
            return .empty
        }
        registerRead("migration_get") { context, _ throws(ClassFailure) in try Self.readImportSource(context).encoded }
        registerWrite("migration_set_state") { context, input throws(ClassFailure) in
            var source = try Self.readImportSource(context)
            (source.state, source.comment) = try decodeInput(input) { r throws(WireError) in
                (try r.readU8(), try r.readBytes(atMost: ImportSource.maxTextBytes))
            }
            try context.setOmap(ImageNaming.migration, source.encoded)
            return .empty
        }
        registerWrite("migration_remove") { context, _ throws(ClassFailure) in
            let features = try StoredHeader(context).features & ~ImageFeature.importing
            try context.removeOmapKeys([ImageNaming.migration])
            try context.setOmap(ImageNaming.features, ImageNaming.number(features))
            return .empty
        }
        // A writer uses this to find out whether the older versions of an object have been imported.
        registerRead("assert_snapc_seq") { context, input throws(ClassFailure) in
            let (sequence, state) = try decodeInput(input) { r throws(WireError) in
                (SnapID(try r.readU64()), try r.readU8())
            }
            guard state <= 1 else { throw .errno(Errno.notSupported) }
            let isNewer = try context.snapshotSequence().map { sequence > $0 } ?? true
            guard isNewer == (state == 0) else { throw .errno(Errno.range) }
            return .empty
        }
    }

    /// EINVAL for an image that is not being imported.
    private static func readImportSource(_ context: any ObjectContext) throws(ClassFailure) -> ImportSource {
        guard try StoredHeader(context).isImporting, let value = try context.omapValue(ImageNaming.migration) else {
            throw .errno(Errno.invalid)
        }
        return try decodeStored(value) { r throws(WireError) in try ImportSource(from: &r) }
    }
}

/// librbd's migration record. Only its state changes here; the fields before and after it are kept verbatim.
private struct ImportSource {
    /// True if this image is the destination, and the source is outside this cluster.
    let isOutside: Bool
    private let bytesBeforeState: Bytes
    var state: UInt8
    var comment: Bytes
    private let bytesAfterComment: Bytes

    static let maxTextBytes = 64 << 10
    private static let destinationHeaderType: UInt8 = 2

    init(from reader: inout ByteReader) throws(WireError) {
        let fields = try reader.versioned("migration", supported: 3) { r, _ throws(WireError) in
            try r.readRaw(r.remaining)
        }
        var r = ByteReader(fields)
        let (side, pool) = (try r.readU8(), try r.readI64())
        isOutside = side == Self.destinationHeaderType && pool < 0
        // The namespace, name and id of the other image; pairs of snapshots; the overlap and two flags.
        for _ in 0..<3 { _ = try r.readBytes(atMost: Self.maxTextBytes) }
        _ = try r.readArray(atMost: SnapLimits.contextSnaps + 1) { r throws(WireError) in try r.readRaw(16) }
        _ = try r.readRaw(8 + 2)
        bytesBeforeState = fields[0..<fields.count - r.remaining]
        (state, comment) = (try r.readU8(), try r.readBytes(atMost: Self.maxTextBytes))
        bytesAfterComment = try r.readRaw(r.remaining)
    }

    var encoded: Bytes {
        .encoding { writer in
            writer.versioned(3, compatible: 3) { w in
                w.writeRaw(bytesBeforeState)
                w.writeU8(state)
                w.writeBytes(comment)
                w.writeRaw(bytesAfterComment)
            }
        }
    }
}
