import Storage
import Wire

/// The metadata of one object, stored under the object's key.
///
/// | bytes | what |
/// |---|---|
/// | 1 | version of this record: 1, or since format 8, 2 if it has slots |
/// | 1 | bit 0: there may be omap keys |
/// | 8 | object number, which is in the keys of its units and omap; never used twice |
/// | 8 | size |
/// | 4 | number of attributes, then name and value of each |
/// | 4 + 2n | version 2: for each unit, the number of its `RecordSlot`; 0 for a hole, and for a record under its own key |
package struct ObjectRecord: Equatable {
    struct Attribute: Equatable {
        var name: Name
        var value: Bytes
    }

    package var number: UInt64
    package var size: UInt64 = 0
    package var mayHaveOmap = false
    private(set) var attributes: [Attribute] = []
    /// Whether it has the attributes `VersionAttributes.snapshots` and `layout`. Every write asks for these.
    private(set) var hasSnapshots = false
    package private(set) var hasLayout = false
    /// The numbers of the slots, by unit. The last one is not 0.
    private var slots: [UInt16] = []

    init(number: UInt64) { self.number = number }

    package func attribute(_ name: Name) -> Bytes? {
        for index in attributes.indices where attributes[index].name == name { return attributes[index].value }
        return nil
    }

    mutating func set(_ name: Name, _ value: Bytes) {
        for index in attributes.indices where attributes[index].name == name {
            attributes[index].value.replace(with: value)
            return
        }
        setAttributes(attributes + [Attribute(name: name, value: value.compacted())])
    }

    mutating func remove(_ name: Name) { setAttributes(attributes.filter { $0.name != name }) }

    mutating func setAttributes(_ all: [Attribute]) {
        attributes = all
        hasSnapshots = all.contains { $0.name == VersionAttributes.snapshots }
        hasLayout = all.contains { $0.name == VersionAttributes.layout }
    }

    // MARK: Shared records

    package var hasSlots: Bool { !slots.isEmpty }

    /// The shared record of a unit, if the object uses one.
    func slot(ofUnit index: Int) -> RecordSlot? {
        index < slots.count && slots[index] != 0 ? RecordSlot(index: index, number: slots[index]) : nil
    }

    package var usedSlots: [RecordSlot] { slots.indices.compactMap(slot(ofUnit:)) }

    mutating func use(_ slot: RecordSlot) {
        slots += repeatElement(0, count: max(0, slot.index + 1 - slots.count))
        slots[slot.index] = slot.number
    }

    mutating func leave(_ slot: RecordSlot) {
        slots[slot.index] = 0
        while slots.last == 0 { slots.removeLast() }
    }

    // MARK: Encoding

    /// The size of the encoding.
    var encodedBytes: Int {
        attributes.reduce(hasSlots ? 26 + 2 * slots.count : 22) { $0 + 8 + $1.name.utf8.count + $1.value.count }
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeU8(hasSlots ? 2 : 1)
        writer.writeU8(mayHaveOmap ? 1 : 0)
        writer.writeU64(number)
        writer.writeU64(size)
        writer.writeArray(attributes) { writer, attribute in
            writer.writeName(attribute.name)
            writer.writeBytes(attribute.value)
        }
        if hasSlots { writer.writeArray(slots) { $0.writeU16($1) } }
    }

    /// Decodes only the object's size.
    static func size(in bytes: Bytes) throws(WireError) -> UInt64 {
        var reader = ByteReader(bytes)
        _ = try reader.readRaw(10)
        return try reader.readU64()
    }

    package init(_ bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        let version = try reader.readU8()
        guard version == 1 || version == 2 else { throw WireError("object record of version \(version)") }
        mayHaveOmap = try reader.readU8() & 1 != 0
        number = try reader.readU64()
        size = try reader.readU64()
        let all = try reader.readArray(atMost: StorageLimits.operations * 16) { r throws(WireError) in
            let name = try r.readName(atMost: StorageLimits.attributeName)
            return Attribute(name: name, value: try r.readBytes(atMost: StorageLimits.attributeValue))
        }
        setAttributes(all)
        if version == 2 {
            slots = try reader.readArray(atMost: CachedObject.allUnits.count) { r throws(WireError) in try r.readU16() }
        }
        try reader.expectEnd()
    }
}

/// Identifies a record that several versions of an object share.
package struct RecordSlot: Hashable {
    /// The index of the unit.
    package let index: Int
    /// Tells the shared records of the unit apart. It is never 0.
    let number: UInt16

    /// The object number with which the checksums of shared records are seeded. No object has it.
    package static let seed: UInt64 = 0
}
