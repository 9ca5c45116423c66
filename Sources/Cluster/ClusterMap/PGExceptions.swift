import Wire

/// A `pg_upmap_items` entry: replaces one OSD that CRUSH chose for a PG.
public struct UpmapItem: Hashable, Sendable, CustomStringConvertible {
    /// The OSD that is replaced.
    public var from: OSDID
    /// The OSD that takes its place.
    public var to: OSDID

    /// A replacement of `from` by `to`.
    public init(from: OSDID, to: OSDID) {
        self.from = from
        self.to = to
    }

    /// Both numbers with an arrow between them.
    public var description: String { "\(from.rawValue)->\(to.rawValue)" }
}

/// PGs whose OSDs are not, or not only, those that CRUSH chooses. Each kind of exception is a table by PG; `Placement`
/// says when an entry is ignored.
public struct PGExceptions: Hashable, Sendable, WireValue {
    /// `pg_upmap`: OSDs that replace CRUSH's whole choice.
    public var upmaps: [PGID: [OSDID]] = [:] { didSet { upmapsSum = CachedChecksum() } }
    /// `pg_upmap_items`: replacements of single OSDs in CRUSH's choice, applied in sequence.
    public var upmapItems: [PGID: [UpmapItem]] = [:] { didSet { itemsSum = CachedChecksum() } }
    /// `pg_temp`: OSDs that serve instead of the up set until that has caught up. A PG's primary requests this.
    public var temporary: [PGID: [OSDID]] = [:] { didSet { temporarySum = CachedChecksum() } }
    /// `primary_temp`: the OSD that is primary instead of the first of the acting set.
    public var temporaryPrimaries: [PGID: OSDID] = [:] { didSet { primariesSum = CachedChecksum() } }

    private var upmapsSum = CachedChecksum()
    private var itemsSum = CachedChecksum()
    private var temporarySum = CachedChecksum()
    private var primariesSum = CachedChecksum()

    /// No exceptions.
    public init() {}

    /// True when no PG has an exception.
    public var isEmpty: Bool {
        upmaps.isEmpty && upmapItems.isEmpty && temporary.isEmpty && temporaryPrimaries.isEmpty
    }

    /// Changes the tables: an empty list, or `OSDID.none` for a primary, removes the PG's entry.
    public mutating func apply(_ changes: PGExceptions) {
        for (pg, osds) in changes.upmaps { upmaps[pg] = osds.isEmpty ? nil : osds }
        for (pg, items) in changes.upmapItems { upmapItems[pg] = items.isEmpty ? nil : items }
        for (pg, osds) in changes.temporary { temporary[pg] = osds.isEmpty ? nil : osds }
        for (pg, osd) in changes.temporaryPrimaries { temporaryPrimaries[pg] = osd == .none ? nil : osd }
    }

    /// Adds more changes, including those that remove entries. For each PG, the later change counts.
    public mutating func gather(_ changes: PGExceptions) {
        upmaps.merge(changes.upmaps) { $1 }
        upmapItems.merge(changes.upmapItems) { $1 }
        temporary.merge(changes.temporary) { $1 }
        temporaryPrimaries.merge(changes.temporaryPrimaries) { $1 }
    }

    /// Removes the PGs of a pool.
    public mutating func removeAll(of pool: PoolID) {
        func keep<Value>(_ table: inout [PGID: Value]) {
            if table.contains(where: { $0.key.pool == pool }) { table = table.filter { $0.key.pool != pool } }
        }
        keep(&upmaps)
        keep(&upmapItems)
        keep(&temporary)
        keep(&temporaryPrimaries)
    }

    // MARK: Encoding

    public init(from reader: inout ByteReader) throws(WireError) {
        func osd(_ r: inout ByteReader) throws(WireError) -> OSDID {
            let id = OSDID(try r.readI32())
            guard id == .none || OSDID.valid.contains(id.rawValue) else {
                throw WireError("OSD number \(id.rawValue) of an exception is out of range")
            }
            return id
        }
        func table<Value>(
            _ r: inout ByteReader, _ value: (inout ByteReader) throws(WireError) -> Value
        ) throws(WireError) -> [PGID: Value] {
            var table: [PGID: Value] = [:]
            let entries = try r.readArray(atMost: MapLimits.exceptions) { r throws(WireError) in
                (try PGID(from: &r), try value(&r))
            }
            table.reserveCapacity(entries.count)
            for (pg, value) in entries where table.updateValue(value, forKey: pg) != nil {
                throw WireError("PG \(pg) appears twice among the exceptions")
            }
            return table
        }
        let copies = ErasureScheme.maxPositions
        upmaps = try table(&reader) { r throws(WireError) in try r.readArray(atMost: copies, osd) }
        upmapItems = try table(&reader) { r throws(WireError) in
            try r.readArray(atMost: copies) { r throws(WireError) in
                UpmapItem(from: try osd(&r), to: try osd(&r))
            }
        }
        temporary = try table(&reader) { r throws(WireError) in try r.readArray(atMost: copies, osd) }
        temporaryPrimaries = try table(&reader, osd)
    }

    public func encode(into writer: inout ByteWriter) {
        Self.encode(&writer, upmaps)
        Self.encode(&writer, upmapItems)
        Self.encode(&writer, temporary)
        Self.encode(&writer, temporaryPrimaries)
    }

    /// The checksum of what `encode` writes.
    mutating func checksum() -> PartialChecksum {
        var sum = upmapsSum.computeIfNeeded(upmaps) { Self.encode(&$0, $1) }
        sum.append(itemsSum.computeIfNeeded(upmapItems) { Self.encode(&$0, $1) })
        sum.append(temporarySum.computeIfNeeded(temporary) { Self.encode(&$0, $1) })
        sum.append(primariesSum.computeIfNeeded(temporaryPrimaries) { Self.encode(&$0, $1) })
        return sum
    }

    private static func encode(_ writer: inout ByteWriter, _ table: [PGID: [OSDID]]) {
        encode(&writer, table) { w, osds in w.writeArray(osds) { $0.writeI32($1.rawValue) } }
    }

    private static func encode(_ writer: inout ByteWriter, _ table: [PGID: [UpmapItem]]) {
        encode(&writer, table) { w, items in
            w.writeArray(items) { w, item in
                w.writeI32(item.from.rawValue)
                w.writeI32(item.to.rawValue)
            }
        }
    }

    private static func encode(_ writer: inout ByteWriter, _ table: [PGID: OSDID]) {
        encode(&writer, table) { $0.writeI32($1.rawValue) }
    }

    private static func encode<Value>(
        _ writer: inout ByteWriter, _ table: [PGID: Value], _ value: (inout ByteWriter, Value) -> Void
    ) {
        writer.writeArray(table.sorted { $0.key < $1.key }) { w, entry in
            entry.key.encode(into: &w)
            value(&w, entry.value)
        }
    }
}

extension OSDID {
    /// No OSD: the hole in a set of an erasure-coded pool where no OSD can be. CRUSH's format defines the number.
    public static let none = OSDID(0x7fff_ffff)

    /// The range of valid OSD IDs.
    public static let valid = 0..<Int32(MapLimits.osds)
}
