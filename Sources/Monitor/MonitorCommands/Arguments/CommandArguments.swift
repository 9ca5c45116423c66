import ArgumentParser
import Protocol

/// The arguments of a command, as properties. A client encodes them into a request, and the monitor decodes them once.
///
/// Each stored property is a `ArgumentValue` or a group of further arguments. On the wire, a value has the name of its
/// property in snake case, unless `wire` or `WireField.common` gives another. A property without a wrapper of the
/// argument parser is not on the command line.
package protocol CommandArguments: Decodable, SendableMetatype {
    /// The properties that are not sent in the usual way.
    static var wire: WireFields { get }
    /// The arguments as they are sent. A command overrides this if it must translate its command line.
    var arguments: [String: String] { get throws }
    /// Decodes the arguments of a request. Refuses it if a required one is missing.
    init(_ request: CommandRequest) throws(CommandFailure)
}

extension CommandArguments {
    package static var wire: WireFields { [:] }
    package var arguments: [String: String] { get throws { try encodedProperties() } }

    package init(_ request: CommandRequest) throws(CommandFailure) {
        do { try self.init(from: RequestDecoder<Self>(request: request)) } catch let failure as CommandFailure {
            throw failure
        } catch {
            preconditionFailure("\(Self.self) has a property that cannot be sent: \(error)")
        }
    }

    /// Each property as one argument.
    package func encodedProperties() throws -> [String: String] {
        var found: [String: String] = [:]
        for case (let label?, let value) in Mirror(reflecting: self).children {
            let field = Self.field(ofProperty: label)
            if let group = value as? any CommandArguments {
                found.merge(try group.arguments) { $1 }
            } else if field.rule != .unsent, let text = (value as? any ArgumentValue)?.encoded(as: field) {
                found[field.name] = text
            }
        }
        return found
    }

    /// The label of a wrapped property may begin with its underscore.
    fileprivate static func field(ofProperty label: String) -> WireField {
        let property = String(label.trimmingPrefix("_"))
        var field = wire[property] ?? WireField.common[property] ?? WireField()
        if field.name.isEmpty { field.name = WireField.snakeCase(property) }
        return field
    }
}

extension OptionGroup: CommandArguments where Value: CommandArguments {
    package var arguments: [String: String] { get throws { try wrappedValue.arguments } }

    package init(_ request: CommandRequest) throws(CommandFailure) {
        self.init(title: "")
        wrappedValue = try Value(request)
    }
}

/// Gives each property of `Arguments` its value from a request.
private struct RequestDecoder<Arguments: CommandArguments>: Decoder {
    private struct Unsupported: Error {}

    let request: CommandRequest
    let codingPath: [any CodingKey] = []
    let userInfo: [CodingUserInfoKey: Any] = [:]

    func container<Key>(keyedBy _: Key.Type) -> KeyedDecodingContainer<Key> { .init(Container(request: request)) }
    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw Unsupported() }
    func singleValueContainer() throws -> any SingleValueDecodingContainer { throw Unsupported() }

    private struct Container<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let request: CommandRequest
        let codingPath: [any CodingKey] = []
        let allKeys: [Key] = []

        func decode<T: Decodable>(_: T.Type, forKey key: Key) throws -> T {
            let argument = ReceivedArgument(field: Arguments.field(ofProperty: key.stringValue), request: request)
            let value: Any =
                switch T.self {
                case let group as any CommandArguments.Type: try group.init(request)
                case let type as any ArgumentValue.Type: try type.decoded(from: argument)
                default: throw Unsupported()
                }
            guard let value = value as? T else { throw Unsupported() }
            return value
        }

        // An optional value decides itself whether it is present.
        func decodeIfPresent<T: Decodable>(_: T.Type, forKey key: Key) throws -> T? { try decode(T?.self, forKey: key) }
        func decodeIfPresent(_: String.Type, forKey key: Key) throws -> String? {
            try decode(String?.self, forKey: key)
        }

        func contains(_: Key) -> Bool { true }
        func decodeNil(forKey _: Key) throws -> Bool { throw Unsupported() }
        func nestedUnkeyedContainer(forKey _: Key) throws -> any UnkeyedDecodingContainer { throw Unsupported() }
        func superDecoder() throws -> any Decoder { throw Unsupported() }
        func superDecoder(forKey _: Key) throws -> any Decoder { throw Unsupported() }
        func nestedContainer<Nested>(keyedBy _: Nested.Type, forKey _: Key) throws -> KeyedDecodingContainer<Nested> {
            throw Unsupported()
        }
    }
}
