import ClusterMap
import Wire

/// What an OSD stores of the maps, from level 12, so that the monitors can be rebuilt. It has no keys.
///
/// | file | frames |
/// |---|---|
/// | `history` | the first map, and then each increment that may have moved a PG, has changed flags, or replaces a lost epoch |
/// | `newest` | one `ArchiveHead`. It is replaced after `history` has been flushed |
/// | `generation` | one `MonitorGeneration`: the newest that the OSD has met |
///
/// A frame is the u32 CRC-32C of its value, a u32 length, and the value. A crash may leave an incomplete last frame.
package enum ArchiveFormat {
    /// The name of the directory in that of an OSD.
    package static let directory = "map-archive"

    package static func frame(_ value: Bytes) -> Bytes {
        .encoding(capacity: value.count + 8) { writer in
            writer.writeU32(Checksum.crc32c(value))
            writer.writeBytes(value)
        }
    }

    /// The values of a file, up to the first frame that is incomplete or damaged.
    package static func values(in file: Bytes) -> [Bytes] {
        var (reader, values) = (ByteReader(file), [Bytes]())
        while let checksum = try? reader.readU32(), let value = try? reader.readBytes(atMost: reader.remaining),
            !value.isEmpty, Checksum.crc32c(value) == checksum
        {
            values.append(value)
        }
        return values
    }
}

/// The newest map that an OSD has served with.
package struct ArchiveHead: Sendable {
    package var map: OSDMap
    /// When the OSD stored it, in seconds since 1970.
    package var seconds: UInt64
    /// The monitors that have sent it.
    package var generation: MonitorGeneration?
    /// The last epoch that has added a pool or an OSD, or has changed a `pg_num`. No older map finds all data.
    package var lastLayoutChange: Epoch

    package init(map: OSDMap, seconds: UInt64, generation: MonitorGeneration?, lastLayoutChange: Epoch) {
        (self.map, self.seconds, self.generation, self.lastLayoutChange) = (map, seconds, generation, lastLayoutChange)
    }

    /// Reads the file `newest`.
    package init(file: Bytes) throws(WireError) {
        guard let value = ArchiveFormat.values(in: file).first else { throw WireError("the newest map is damaged") }
        var reader = ByteReader(value)
        self = try reader.versioned("archive of maps", supported: 1) { r, _ throws(WireError) in
            ArchiveHead(
                map: try OSDMap(from: &r), seconds: try r.readU64(),
                generation: try r.readOptional { r throws(WireError) in
                    try MonitorGeneration(decoding: try r.readBytes(atMost: r.remaining))
                },
                lastLayoutChange: Epoch(try r.readU32()))
        }
    }

    package var file: Bytes {
        ArchiveFormat.frame(
            .encoding(capacity: 4096) { writer in
                writer.versioned(1) { w in
                    map.encode(into: &w)
                    w.writeU64(seconds)
                    w.writeOptional(generation) { $0.writeBytes($1.encoded) }
                    w.writeU32(lastLayoutChange.rawValue)
                }
            })
    }
}

extension OSDMap {
    /// Whether data may be in a pool, in a PG or on an OSD that the earlier map does not have.
    package func hasOtherLayout(than earlier: OSDMap, changedOSDs: [OSDID]? = nil) -> Bool {
        pools.values.contains { earlier.pools[$0.id]?.groupCount != $0.groupCount }
            || (changedOSDs ?? osds.keys).contains { osds[$0] != nil && osds[$0]?.uuid != earlier.osds[$0]?.uuid }
    }
}
