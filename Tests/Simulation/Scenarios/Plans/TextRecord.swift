/// Why a plan cannot be read.
package struct PlanError: Error, Equatable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

/// A value that is written as words like `name=value`. Fields that have their default are left out.
package protocol TextRecord: Equatable, Sendable {
    init()
    static var fields: [TextField<Self>] { get }
}

package struct TextField<Record> {
    let name: String
    let get: (Record) -> String
    /// False if the text is not a valid value.
    let set: (inout Record, String) -> Bool
    let cases: [String]

    init<Value: LosslessStringConvertible>(_ name: String, _ path: WritableKeyPath<Record, Value>) {
        self.name = name
        cases = (Value.self as? any TextEnum.Type)?.names ?? []
        get = { $0[keyPath: path].description }
        set = { record, text in Value(text).map { record[keyPath: path] = $0 } != nil }
    }
}

extension TextRecord {
    init(_ words: some Sequence<String>) throws(PlanError) {
        self.init()
        for word in words {
            let name = word.prefix { $0 != "=" }
            guard let field = Self.fields.first(where: { $0.name == name }) else {
                throw PlanError("there is no field '\(name)': give \(Self.fields.map(\.name).joined(separator: ", "))")
            }
            guard field.set(&self, String(word.dropFirst(name.count + 1))) else {
                throw PlanError(
                    "'\(word)' has no valid value"
                        + (field.cases.isEmpty ? "" : ": give \(field.cases.joined(separator: ", "))"))
            }
        }
    }

    var words: [String] {
        Self.fields.filter { $0.get(self) != $0.get(Self()) }.map { "\($0.name)=\($0.get(self))" }
    }

    /// Copies in which one more field has its default.
    var simplifications: [Self] {
        words.compactMap { omitted in try? Self(words.filter { $0 != omitted }) }
    }
}

/// An enum whose cases are written by their names.
package protocol TextEnum: RawRepresentable<String>, LosslessStringConvertible, CaseIterable, Sendable {}

extension TextEnum {
    package init?(_ description: String) { self.init(rawValue: description) }
    package var description: String { rawValue }
    static var names: [String] { allCases.map(\.rawValue) }
}

/// Words with spaces between them. Single quotes keep a word together, and cannot be part of one.
enum Words {
    static func split(_ line: some StringProtocol) -> [String] {
        String(line).split(separator: "'", omittingEmptySubsequences: false).enumerated().flatMap { index, part in
            index.isMultiple(of: 2) ? part.split(whereSeparator: \.isWhitespace).map { String($0) } : [String(part)]
        }
    }

    static func joined(_ words: [String]) -> String {
        words.map { $0.contains(" ") || $0.isEmpty ? "'\($0)'" : $0 }.joined(separator: " ")
    }
}
