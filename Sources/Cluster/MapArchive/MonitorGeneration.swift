import Wire

/// The monitors that descend from one rebuild. Monitors that were never rebuilt have no generation.
package struct MonitorGeneration: Hashable, Sendable {
    /// The monitor command that returns the encoded generation, or nothing.
    package static let command = "mon generation"

    /// The first epoch of these monitors. It is later than the first epoch of each generation that they replace.
    package let epoch: Epoch
    /// Tells apart two rebuilds from the same maps.
    package let id: UniqueID

    package init(epoch: Epoch, id: UniqueID) { (self.epoch, self.id) = (epoch, id) }

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("generation of monitors", supported: 1) { r, _ throws(WireError) in
            MonitorGeneration(epoch: Epoch(try r.readU32()), id: try UniqueID(from: &r))
        }
    }

    package var encoded: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeU32(epoch.rawValue)
                id.encode(into: &w)
            }
        }
    }
}
