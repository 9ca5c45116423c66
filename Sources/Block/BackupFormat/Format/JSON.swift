import FoundationEssentials
import Wire

/// The JSON of stored records: sorted keys in snake case.
enum JSON {
    static func encode(_ value: some Encodable) -> Bytes {
        let encoder = JSONEncoder()
        encoder.keyEncodingStrategy = .convertToSnakeCase
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        do { return Bytes([UInt8](try encoder.encode(value))) } catch {
            preconditionFailure("a record does not encode: \(error)")
        }
    }

    static func decode<Value: Decodable>(_ bytes: Bytes) -> Value? {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        return try? decoder.decode(Value.self, from: Data(bytes.array))
    }
}
