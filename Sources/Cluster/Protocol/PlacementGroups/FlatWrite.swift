import Storage
import Wire

/// A replicated overwrite of whole blocks within an object's size. It carries the log entry and the attributes as they
/// are stored, so a replica encodes nothing. Programs before `FormatLevel` 5 cannot decode it.
///
/// It is a class, so that the message, the pending write and the store pass on a single reference.
///
/// | bytes | what |
/// |---|---|
/// | 4 + n | the key of the log entry |
/// | 4 + n | the log entry |
/// | 4 + n | the object's info |
/// | 4 + n | its snap set; empty if that stays as it is |
/// | 8 | offset |
/// | 4 + n | data |
public final class FlatWrite: Sendable {
    package let entry: LogEntry
    package let change: Overwrite

    /// The attributes in which a PG keeps an object's info and its snap set.
    package static var infoAttribute: Name { "_" }
    package static var snapshotsAttribute: Name { VersionAttributes.snapshots }

    /// - Parameter stored: `entry` with its key.
    package init(
        _ entry: LogEntry, stored: KeyValue, in pg: PGID, info: Bytes, snapSet: Bytes?, offset: UInt64, data: Bytes
    ) {
        self.entry = entry
        change = Overwrite(
            entry.object, offset: offset, data: data, attribute: Attribute(Self.infoAttribute, info),
            otherAttribute: snapSet.map { Attribute(Self.snapshotsAttribute, $0) }, group: pg, logEntry: stored)
    }

    convenience init(from reader: inout ByteReader, in pg: PGID) throws(WireError) {
        let stored = try KeyValue(from: &reader)
        var entryReader = ByteReader(stored.value)
        let entry = try LogEntry(from: &entryReader)
        let info = try reader.readBytes(atMost: StorageLimits.attributeValue)
        let snapSet = try reader.readBytes(atMost: StorageLimits.attributeValue)
        let (offset, data) = (try reader.readU64(), try reader.readBytes(atMost: Overwrite.longest))
        try StorageLimits.check(offset: offset, length: UInt64(data.count))
        guard entry.kind == .modify, entryReader.remaining == 0, stored.value.count <= 2 * ObjectName.limit else {
            throw WireError("a flat write with the log entry \(entry)")
        }
        self.init(
            entry, stored: stored, in: pg, info: info, snapSet: snapSet.isEmpty ? nil : snapSet, offset: offset,
            data: data)
    }

    func encode(into writer: inout ByteWriter) {
        change.logEntry.encode(into: &writer)
        writer.writeBytes(change.attribute.value)
        if let snapSet = change.otherAttribute { writer.writeBytes(snapSet.value) } else { writer.writeU32(0) }
        writer.writeU64(change.offset)
        writer.writeBytes(change.data)
    }
}
