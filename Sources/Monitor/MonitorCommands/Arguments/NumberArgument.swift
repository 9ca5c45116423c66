import ArgumentParser
import Glibc
import Wire

/// An integer argument. The monitor checks it when it is used, because its range may depend on the cluster.
struct NumberArgument<Value: FixedWidthInteger & Sendable>: ExpressibleByArgument, ArgumentValue, Decodable {
    private(set) var text: String
    /// The name on the wire, for messages.
    private var name = ""

    init(_ value: Value) { text = "\(value)" }

    init?(argument: String) {
        guard let value = Value(argument) else { return nil }
        self.init(value)
    }

    static func decoded(from argument: ReceivedArgument) -> Self {
        var number = Self(0)
        (number.text, number.name) = (argument.text ?? "", argument.field.name)
        return number
    }

    func encoded(as field: WireField) -> String? { text }

    func value(in range: ClosedRange<Value>) throws(CommandFailure) -> Value { try parseNumber(text, name, in: range) }
}

/// An integer in a range. `name` is for the message that refuses any other text.
func parseNumber<Value: FixedWidthInteger>(
    _ text: String, _ name: String, in range: ClosedRange<Value>
) throws(CommandFailure) -> Value {
    guard let value = Value(text), range.contains(value) else {
        throw CommandFailure(
            EINVAL, "\(name) is '\(Text.short(text))': give a number from \(range.lowerBound) to \(range.upperBound)")
    }
    return value
}
