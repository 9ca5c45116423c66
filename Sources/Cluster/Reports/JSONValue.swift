import FoundationEssentials
import Wire

/// Any JSON value, from which the other formats of a report are made.
enum JSONValue: Decodable {
    case null
    case text(String)
    /// A number, `true` or `false`.
    case literal(String)
    case list([JSONValue])
    case fields([String: JSONValue])

    /// Bytes that are not JSON count as one text.
    init(_ json: Bytes) {
        self = (try? JSONDecoder().decode(JSONValue.self, from: Data(json.array))) ?? .text(String(json))
    }

    init(from decoder: any Decoder) throws {
        if let fields = try? decoder.container(keyedBy: Key.self) {
            var found: [String: JSONValue] = [:]
            for key in fields.allKeys { found[key.stringValue] = try fields.decode(JSONValue.self, forKey: key) }
            self = .fields(found)
            return
        }
        if var list = try? decoder.unkeyedContainer() {
            var found: [JSONValue] = []
            while !list.isAtEnd { found.append(try list.decode(JSONValue.self)) }
            self = .list(found)
            return
        }
        let single = try decoder.singleValueContainer()
        if let text = try? single.decode(String.self) {
            self = .text(text)
        } else if let flag = try? single.decode(Bool.self) {
            self = .literal("\(flag)")
        } else if let number = try? single.decode(UInt64.self) {
            self = .literal("\(number)")
        } else if let number = try? single.decode(Int64.self) {
            self = .literal("\(number)")
        } else if single.decodeNil() {
            self = .null
        } else {
            self = .literal("\(try single.decode(Double.self))")
        }
    }

    private struct Key: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }
        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }
}
