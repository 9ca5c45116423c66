import ArgumentParser
import Glibc
import Protocol
import Wire

/// A value that travels as one argument of a command.
protocol ArgumentValue: SendableMetatype {
    static func decoded(from argument: ReceivedArgument) throws(CommandFailure) -> Self
    /// Nil if the argument is left out.
    func encoded(as field: WireField) -> String?
}

/// One argument of a request, before it is decoded.
struct ReceivedArgument {
    var field: WireField
    let request: CommandRequest

    /// Nil if the argument is missing.
    var text: String? { self.field.rule == .unsent ? nil : request.arguments[self.field.name] }

    /// The text, which is empty only if the rule of the field allows it.
    func checkedText() throws(CommandFailure) -> String {
        if field.rule == .usual && text?.isEmpty != false || field.rule == .nonEmpty && text == "" {
            throw .missing(field.name)
        }
        return text ?? ""
    }
}

extension String: ArgumentValue {
    static func decoded(from argument: ReceivedArgument) throws(CommandFailure) -> Self { try argument.checkedText() }
    func encoded(as field: WireField) -> String? { self }
}

extension Name: ArgumentValue {
    static func decoded(from argument: ReceivedArgument) throws(CommandFailure) -> Self {
        Name(try argument.checkedText())
    }
    func encoded(as field: WireField) -> String? { text }
}

extension Bool: ArgumentValue {
    static func decoded(from argument: ReceivedArgument) -> Self { argument.text == "true" }
    func encoded(as field: WireField) -> String? { self ? "true" : nil }
}

extension ArgumentValue where Self: RawRepresentable<String> {
    static func decoded(from argument: ReceivedArgument) throws(CommandFailure) -> Self {
        let text = try argument.checkedText()
        guard let value = Self(rawValue: text) else {
            throw CommandFailure(EINVAL, "\(argument.field.name) is '\(Text.short(text))', which is not known")
        }
        return value
    }

    func encoded(as field: WireField) -> String? { rawValue }
}

extension Optional: ArgumentValue where Wrapped: ArgumentValue {
    static func decoded(from argument: ReceivedArgument) throws(CommandFailure) -> Self {
        guard argument.text != nil else { return nil }
        var argument = argument
        if argument.field.rule == .usual { argument.field.rule = .mayBeEmpty }
        return try Wrapped.decoded(from: argument)
    }

    func encoded(as field: WireField) -> String? { self?.encoded(as: field) }
}

/// Unknown elements are skipped, because a later release may send them.
extension Array: ArgumentValue where Element: ArgumentValue & ExpressibleByArgument {
    static func decoded(from argument: ReceivedArgument) throws(CommandFailure) -> Self {
        try argument.checkedText().split(separator: argument.field.separator).compactMap {
            Element(argument: String($0))
        }
    }

    func encoded(as field: WireField) -> String? {
        if isEmpty, field.rule == .nonEmpty { return nil }
        return compactMap { $0.encoded(as: field) }.joined(separator: String(field.separator))
    }
}

// MARK: The wrappers of the argument parser

/// A property wrapper of the argument parser, which travels as the value that it wraps.
protocol ParserProperty {
    associatedtype Value
    var wrappedValue: Value { get set }
    /// A wrapper that has no value yet.
    static var unset: Self { get }
}

extension ArgumentValue where Self: ParserProperty, Value: ArgumentValue {
    static func decoded(from argument: ReceivedArgument) throws(CommandFailure) -> Self {
        var property = unset
        property.wrappedValue = try Value.decoded(from: argument)
        return property
    }

    func encoded(as field: WireField) -> String? { wrappedValue.encoded(as: field) }
}

extension Argument: ParserProperty, ArgumentValue where Value: ArgumentValue {
    static var unset: Self { Self(transform: { throw ValidationError($0) }) }
}

extension Option: ParserProperty, ArgumentValue where Value: ArgumentValue {
    static var unset: Self { Self(transform: { throw ValidationError($0) }) }
}

extension Flag: ParserProperty, ArgumentValue where Value == Bool {
    static var unset: Self { Self(wrappedValue: false) }
}
