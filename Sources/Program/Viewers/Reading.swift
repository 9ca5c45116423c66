import CommandSupport
import Glibc

/// The result of a read that may fail or take too long. A page shows the value if there is one, and the reason why it
/// is missing, outdated or incomplete.
package struct Reading<Value: Sendable>: Sendable {
    package private(set) var value: Value?
    package private(set) var unknown: String?
    private var errno: Int32 = 0

    package init(_ value: Value) { self.value = value }

    package init(_ value: Value? = nil, failure: CommandError) {
        (self.value, unknown, errno) = (value, failure.description, failure.errno)
    }

    package var failure: CommandError? { unknown.map { CommandError(errno: errno, $0) } }

    /// The value, if it is current and complete.
    package func get() throws(CommandError) -> Value {
        if let failure { throw failure }
        guard let value else { preconditionFailure("a reading has neither a value nor a reason") }
        return value
    }

    /// Throws if the cluster has answered that the item does not exist, or is not for this key.
    package func requireAccessible() throws(CommandError) -> Self {
        if let failure, [ENOENT, EACCES, EPERM].contains(errno) { throw failure }
        return self
    }

    package func map<Other>(_ transform: (Value) -> Other) -> Reading<Other> {
        Reading<Other>(value: value.map(transform), unknown: unknown, errno: errno)
    }

    private init(value: Value?, unknown: String?, errno: Int32) {
        (self.value, self.unknown, self.errno) = (value, unknown, errno)
    }

    /// Joins lists. The result has no value if a part is unknown and the others are empty.
    package init<Element>(joining parts: [Reading]) where Value == [Element] {
        let elements = parts.flatMap { $0.value ?? [] }, failures = parts.compactMap(\.failure)
        guard let first = failures.first else {
            self.init(elements)
            return
        }
        let more = failures.count > 1 ? ", and \(failures.count - 1) more" : ""
        self.init(value: elements.isEmpty ? nil : elements, unknown: first.description + more, errno: first.errno)
    }
}

extension Reading: Codable where Value: Codable {
    private enum CodingKeys: CodingKey { case value, unknown }
}
