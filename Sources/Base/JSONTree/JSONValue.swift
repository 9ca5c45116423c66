import FoundationEssentials
import Wire

/// A JSON document of any shape.
package enum JSONValue: Codable, Hashable, Sendable {
    case null
    case flag(Bool)
    case number(Int64)
    /// An integer above `Int64.max`.
    case largeNumber(UInt64)
    case decimal(Double)
    case text(String)
    case list([JSONValue])
    case object([String: JSONValue])

    /// The maximum nesting depth. It is low because decoding is recursive, and tasks have small stacks.
    private static let maxDepth = 16

    /// Nil unless the bytes are JSON. A repeated member is refused, because one of its values
    /// would be ignored.
    package init?(parsing bytes: Bytes) {
        var (members, scanner) = (0, JSONScanner())
        for byte in bytes.array {
            if scanner.scan(byte) == .colon { members += 1 }
            guard scanner.depth <= Self.maxDepth else { return nil }
        }
        guard String(validating: bytes.array, as: UTF8.self) != nil,
            let value = try? JSONDecoder().decode(JSONValue.self, from: Data(bytes.array)), value.members == members
        else { return nil }
        self = value
    }

    /// Parses the output of Nacre's own commands, without a depth limit. Output that is not JSON becomes a single
    /// string value.
    package init(output: Bytes) {
        self = (try? JSONDecoder().decode(JSONValue.self, from: Data(output.array))) ?? .text(String(output))
    }

    private var members: Int {
        switch self {
        case .list(let values): values.reduce(0) { $0 + $1.members }
        case .object(let values): values.values.reduce(values.count) { $0 + $1.members }
        default: 0
        }
    }

    package init(from decoder: any Decoder) throws {
        let value = try decoder.singleValueContainer()
        if value.decodeNil() {
            self = .null
        } else if let text = try? value.decode(String.self) {
            self = .text(text)
        } else if let number = try? value.decode(Int64.self) {
            self = .number(number)
        } else if let number = try? value.decode(UInt64.self) {
            self = .largeNumber(number)
        } else if let number = try? value.decode(Double.self) {
            self = .decimal(number)
        } else if let flag = try? value.decode(Bool.self) {
            self = .flag(flag)
        } else if (try? decoder.unkeyedContainer()) != nil {
            self = .list(try value.decode([JSONValue].self))
        } else {
            self = .object(try value.decode([String: JSONValue].self))
        }
    }

    package func encode(to encoder: any Encoder) throws {
        var value = encoder.singleValueContainer()
        switch self {
        case .null: try value.encodeNil()
        case .flag(let flag): try value.encode(flag)
        case .number(let number): try value.encode(number)
        case .largeNumber(let number): try value.encode(number)
        case .decimal(let number): try value.encode(number)
        case .text(let text): try value.encode(text)
        case .list(let list): try value.encode(list)
        case .object(let object): try value.encode(object)
        }
    }

    package init(_ number: UInt64) { self = .number(Int64(clamping: number)) }

    /// The document, with sorted members.
    package var bytes: Bytes {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        do { return Bytes([UInt8](try encoder.encode(self))) } catch {
            preconditionFailure("a value does not encode: \(error)")
        }
    }

    package subscript(name: String) -> JSONValue? { if case .object(let object) = self { object[name] } else { nil } }

    /// The elements of a list. Any other value counts as a list of one.
    package var elements: [JSONValue] { if case .list(let list) = self { list } else { [self] } }

    /// A string, number or flag as text.
    package var scalar: String? {
        switch self {
        case .text(let text): text
        case .number(let number): "\(number)"
        case .largeNumber(let number): "\(number)"
        case .decimal(let number): "\(number)"
        case .flag(let flag): "\(flag)"
        default: nil
        }
    }
}
