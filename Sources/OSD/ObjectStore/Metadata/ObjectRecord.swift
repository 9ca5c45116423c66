import Storage
import Wire

/// The metadata of one object, stored under the object's key.
///
/// | bytes | what |
/// |---|---|
/// | 1 | version of this record, 1 |
/// | 1 | bit 0: there may be omap keys |
/// | 8 | object number, which is in the keys of its units and omap; never used twice |
/// | 8 | size |
/// | 4 | number of attributes, then name and value of each |
package struct ObjectRecord: Equatable {
    struct Attribute: Equatable {
        var name: Name
        var value: Bytes
    }

    package var number: UInt64
    package var size: UInt64 = 0
    package var mayHaveOmap = false
    var attributes: [Attribute] = []

    init(number: UInt64) { self.number = number }

    func attribute(_ name: Name) -> Bytes? { attributes.first { $0.name == name }?.value }

    mutating func set(_ name: Name, _ value: Bytes) {
        for index in attributes.indices where attributes[index].name == name {
            attributes[index].value.replace(with: value)
            return
        }
        attributes.append(Attribute(name: name, value: value.compacted()))
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeU8(1)
        writer.writeU8(mayHaveOmap ? 1 : 0)
        writer.writeU64(number)
        writer.writeU64(size)
        writer.writeArray(attributes) { writer, attribute in
            writer.writeName(attribute.name)
            writer.writeBytes(attribute.value)
        }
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
        guard version == 1 else { throw WireError("object record of version \(version)") }
        mayHaveOmap = try reader.readU8() & 1 != 0
        number = try reader.readU64()
        size = try reader.readU64()
        attributes = try reader.readArray(atMost: StorageLimits.operations * 16) { r throws(WireError) in
            let name = try r.readName(atMost: StorageLimits.attributeName)
            return Attribute(name: name, value: try r.readBytes(atMost: StorageLimits.attributeValue))
        }
        try reader.expectEnd()
    }
}
