import Glibc
import Protocol
import RADOS
import Storage
import Wire

/// What `rados cp`, `export` and `import` share: they read and replace all that an object has.
extension RADOSPool {
    /// Nil if the object does not exist.
    func attributesIfPresent(of name: ObjectName) async throws -> [Attribute]? {
        do {
            return try await allAttributes(of: name)
        } catch let error as RADOSError where error.errno == ENOENT {
            return nil
        }
    }

    func allAttributes(of name: ObjectName) async throws -> [Attribute] {
        let output = try await perform([.getAttributes], on: name).first
        return try RadosAdministration.decode(output, OperationLimits.attributes) { r throws(WireError) in
            try Attribute(from: &r)
        }
    }

    /// In the order of their keys.
    func allOmapEntries(of name: ObjectName) async throws -> [KeyValue] {
        var all: [KeyValue] = []
        while true {
            let step = ObjectOperation.listOmap(after: all.last?.key ?? .empty, prefix: .empty, limit: 512)
            var reader = ByteReader(try await perform([step], on: name).first ?? .empty)
            all += try reader.readArray(atMost: Int(OperationLimits.listing)) { r throws(WireError) in
                try KeyValue(from: &r)
            }
            guard try reader.readBool() else { return all }
        }
    }

    /// Passes the data to `take` in parts, with their offsets. Only the first part can be empty.
    func readParts(of name: ObjectName, take: (UInt64, Bytes) async throws -> Void) async throws {
        var offset: UInt64 = 0
        while true {
            let step = ObjectOperation.read(offset: offset, length: UInt32(RadosAdministration.part))
            let data = try await perform([step], on: name).first ?? .empty
            if offset == 0 || !data.isEmpty { try await take(offset, data) }
            offset += UInt64(data.count)
            if data.count < RadosAdministration.part { return }
        }
    }

    /// Afterwards the object has only this data and these attributes, and an empty omap.
    func replace(_ name: ObjectName, with data: Bytes, attributes: [Attribute]) async throws {
        // This comes first, so that a full pool leaves the object as it is.
        try await perform([.writeFull(data: data), .clearOmap], on: name)
        for old in try await allAttributes(of: name) {
            try await perform([.removeAttribute(name: old.name)], on: name)
        }
        for attribute in attributes {
            try await perform([.setAttribute(name: attribute.name, value: attribute.value)], on: name)
        }
    }
}
