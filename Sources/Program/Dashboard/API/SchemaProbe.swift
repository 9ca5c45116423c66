import JSONTree
import Reports

/// Derives the JSON Schema of a report from its type: a decoder that notes what it is asked for, and answers with
/// samples. The type must not contain itself, and its enums must be `CaseIterable`.
package final class SchemaProbe {
    private var singleValue: JSONFields?
    private var properties: JSONFields = [:]
    private var required: [String] = []
    private var optional: Set<String> = []

    private struct NoSample: Error {}

    /// The comment in the schema of a type that has refused the samples. That schema allows any value.
    package static let unknown = "not described"

    package static func schema(of type: (some Decodable).Type) -> JSONFields { probe(type).schema }

    private static func probe<Value: Decodable>(_ type: Value.Type) -> (schema: JSONFields, sample: Value?) {
        switch type {
        case is String.Type: return (["type": "string"], "" as? Value)
        case is Bool.Type: return (["type": "boolean"], false as? Value)
        case is Double.Type: return (["type": "number"], 0.0 as? Value)
        case is JSONValue.Type: return ([:], JSONValue.null as? Value)
        case let integer as any BinaryInteger.Type: return (["type": "integer"], integer.init() as? Value)
        case let collection as any JSONCollection.Type: return (collection.schema, collection.init() as? Value)
        case let choice as any (CaseIterable & Codable).Type:
            let (values, first) = cases(of: choice)
            return (["enum": values], first as? Value)
        default:
            let probe = SchemaProbe()
            guard let sample = try? Value(from: probe) else { return (["$comment": unknown], nil) }
            let object: JSONFields = ["type": "object", "properties": probe.properties, "required": probe.required]
            return (probe.singleValue ?? object, sample)
        }
    }

    private static func cases(of type: (some CaseIterable & Codable).Type) -> (values: JSONText, first: Any?) {
        (JSONText(Array(type.allCases)), type.allCases.first)
    }

    /// The name that `Report.json` gives a field: `poolID` becomes `pool_id`.
    private static func name(of key: some CodingKey) -> String {
        let letters = Array(key.stringValue)
        return letters.indices.map { index in
            let precedesLowercase = letters.dropFirst(index + 1).first?.isLowercase == true
            let beginsWord =
                index > 0 && letters[index].isUppercase && (!letters[index - 1].isUppercase || precedesLowercase)
            return (beginsWord ? "_" : "") + letters[index].lowercased()
        }.joined()
    }

    private struct Fields<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let owner: SchemaProbe
        let codingPath: [any CodingKey] = []
        let allKeys: [Key] = []

        func contains(_ key: Key) -> Bool { true }

        /// The decoder calls this only for an optional field.
        func decodeNil(forKey key: Key) -> Bool {
            owner.optional.insert(name(of: key))
            return false
        }

        func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
            guard case (let schema, let sample?) = probe(type) else { throw NoSample() }
            let name = name(of: key)
            owner.properties[name] = schema
            if !owner.optional.contains(name), !owner.required.contains(name) { owner.required.append(name) }
            return sample
        }

        func nestedContainer<Inner>(keyedBy: Inner.Type, forKey: Key) throws -> KeyedDecodingContainer<Inner> {
            throw NoSample()
        }
        func nestedUnkeyedContainer(forKey: Key) throws -> any UnkeyedDecodingContainer { throw NoSample() }
        func superDecoder() throws -> any Decoder { throw NoSample() }
        func superDecoder(forKey: Key) throws -> any Decoder { throw NoSample() }
    }
}

extension SchemaProbe: Decoder, SingleValueDecodingContainer {
    package var codingPath: [any CodingKey] { [] }
    package var userInfo: [CodingUserInfoKey: Any] { [:] }

    package func container<Key>(keyedBy: Key.Type) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(Fields(owner: self))
    }
    package func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw NoSample() }
    package func singleValueContainer() -> any SingleValueDecodingContainer { self }
    package func decodeNil() -> Bool { false }

    package func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        guard case (let schema, let sample?) = Self.probe(type) else { throw NoSample() }
        singleValue = schema
        return sample
    }
}

private protocol JSONCollection {
    init()
    static var schema: JSONFields { get }
}

extension Array: JSONCollection where Element: Decodable {
    fileprivate static var schema: JSONFields { ["type": "array", "items": SchemaProbe.schema(of: Element.self)] }
}

extension Dictionary: JSONCollection where Key == String, Value: Decodable {
    fileprivate static var schema: JSONFields {
        ["type": "object", "additionalProperties": SchemaProbe.schema(of: Value.self)]
    }
}
