import ArgumentParser
import Wire

/// The signature that the `ceph` tool needs before it sends a command, derived from the command's type. It also parses
/// the tool's arguments back into that type.
package struct CephSignature: Sendable {
    fileprivate enum Kind { case argument, option, flag }

    fileprivate struct Parameter: Sendable {
        /// The name, with underscores between its words.
        var name: String
        var kind: Kind
        var isOptional: Bool
        var isList: Bool

        /// The option as it is typed on the command line.
        var optionName: String { "--" + name.replacing("_", with: "-") }
    }

    let command: any ClusterCommand.Type
    private let parameters: [Parameter]

    init(_ command: any ClusterCommand.Type) {
        self.command = command
        let all = Self.parameters(of: command)
        // Positional arguments come first.
        parameters = all.filter { $0.kind == .argument } + all.filter { $0.kind != .argument }
    }

    private static func parameters(of type: any ParsableArguments.Type) -> [Parameter] {
        Mirror(reflecting: type.init()).children.flatMap { child -> [Parameter] in
            guard let shape = Swift.type(of: child.value) as? any ParameterShape.Type, let label = child.label else {
                return []
            }
            if let inner = shape.inner { return parameters(of: inner) }
            return [
                Parameter(
                    name: WireField.snakeCase(label.dropFirst()), kind: shape.kind,
                    isOptional: shape.value is any OptionalValue.Type,
                    isList: shape.value is any ListValue.Type)
            ]
        }
    }

    /// All commands that users can type, by their words.
    private static let all: [String: CephSignature] = {
        var all: [String: CephSignature] = [:]
        for command in ClusterCommands.all + ClusterCommands.ofPeers {
            let signature = CephSignature(command)
            for words in command.entry.spellings where !words.hasPrefix("-") {
                all[words] = signature
                // Ceph 16 also accepts `blacklist`.
                if words.hasPrefix("osd blocklist") { all[words.replacing("blocklist", with: "blacklist")] = signature }
                // In Ceph, the text after `log` is the log line, unless it is `last`.
                if words == "log write" { all["log"] = signature }
            }
        }
        return all
    }()

    /// Finds the command with these words. The last word, such as `ls`, may be an argument here, and is then returned
    /// as `rest`.
    static func find(_ words: [String]) -> (signature: CephSignature, rest: [String])? {
        if let whole = all[words.joined(separator: " ")] { return (whole, []) }
        return all[words.dropLast().joined(separator: " ")].map { ($0, Array(words.suffix(1))) }
    }

    /// Ceph's argument names that differ from the native ones. The first native name that a command has is used.
    private static let names: [String: [String]] = [
        "addr": ["client", "range"], "app": ["application"], "args": ["place"], "bucket": ["name"],
        "caps": ["capabilities"], "class": ["name", "device_class"], "debugop": ["question"], "destpool": ["other"],
        "dstname": ["other"], "dumpcontents": ["parts"], "expire": ["seconds"], "filesystem": ["vol_name"],
        "fs": ["vol_name"], "fs_name": ["vol_name"], "id": ["osd", "osds", "name"],
        "ids": ["osds", "names"], "key": ["flag", "start"], "logtext": ["text"], "module": ["name"], "name": ["names"],
        "node": ["name"], "nspace": ["namespace"], "num": ["number"], "pgid": ["pgids"], "pool": ["name", "states"],
        "pool2": ["again"], "pool_name": ["name"], "shadow": ["show_shadow"], "srcname": ["name"], "srcpool": ["name"],
        "stuckops": ["states"], "tunable": ["name"], "type": ["sort"], "val": ["value"], "var": ["variable"],
        "version": ["release"], "who": ["names"],
        "yes_i_really_really_mean_it_not_faking": ["yes_i_really_really_mean_it"],
    ]

    /// Ceph's arguments that are joined, in this order, into one native argument. The key is the command's words.
    private static let lists: [String: (parameter: String, names: [String])] = [
        "osd create": ("words", ["uuid", "id"]), "osd df": ("words", ["output_method", "filter_by", "filter"]),
        "osd pool create": ("words", ["pg_num", "pgp_num", "pool_type", "erasure_code_profile"]),
        "pg ls": ("states", ["pool", "states"]), "pg ls-by-osd": ("states", ["pool", "states"]),
        "pg ls-by-primary": ("states", ["pool", "states"]),
    ]

    /// Ceph's arguments that can be ignored if the native command lacks them: confirmations that it does not need,
    /// options for the text layout, and the expected number of objects.
    private static let ignorable: Set<String> = [
        "definitely_dead", "detail", "expected_num_objects", "force", "tags",
        "threshold", "width", "yes_i_really_mean_it",
        "yes_i_really_really_mean_it_not_faking",
    ]

    private func hasParameter(_ name: String) -> Bool { parameters.contains { $0.name == name } }

    /// Renames the arguments to the signature's names. Throws for an argument that would be dropped.
    private func renameArguments(_ given: [String: [String]]) throws(CephCommandError) -> [String: [String]] {
        var values = given
        let words = command.entry.words
        if let list = Self.lists[words], values[list.parameter] == nil || list.names.contains(list.parameter) {
            let texts = list.names.flatMap { values.removeValue(forKey: $0) ?? [] }
            if !texts.isEmpty { values[list.parameter] = texts }
        }
        var found = values.filter { hasParameter($0.key) }
        for (name, value) in values.sorted(by: { $0.key < $1.key }) where !hasParameter(name) {
            if let local = Self.names[name]?.first(where: { hasParameter($0) && found[$0] == nil }) {
                found[local] = value
            } else if !Self.ignorable.contains(name) {
                throw CephCommandError(
                    description: "'\(words)' has no argument '\(Text.short(name))' here: leave it out")
            }
        }
        return found
    }

    // MARK: Named arguments

    /// Ceph's names of the positional arguments of commands on pools, which users may type as options.
    private static let poolNames = ["name": "pool", "variable": "var", "value": "val"]

    /// The name under which `ceph` accepts a parameter.
    private func commandLineName(of parameter: Parameter) -> String {
        guard parameter.kind == .argument, command.entry.words.hasPrefix("osd pool "),
            let name = Self.poolNames[parameter.name], !hasParameter(name),
            Self.names[name]?.first(where: hasParameter) == parameter.name
        else { return parameter.name }
        return name
    }

    /// Moves the values of `--pool`, `--var` and `--val` to their positions: directly after the command's words if all
    /// earlier arguments are named too, and to the end otherwise.
    package static func convertOptionsToPositional(_ arguments: [String]) -> [String] {
        func name(_ word: String) -> String {
            word.hasPrefix("--") ? String(word.dropFirst(2).prefix { $0 != "=" }) : ""
        }
        guard arguments.contains(where: { poolNames.values.contains(name($0)) }), !arguments.contains("--"),
            let count = (1...min(5, arguments.count)).last(where: {
                all[arguments[..<$0].joined(separator: " ")] != nil
            }),
            let signature = all[arguments[..<count].joined(separator: " ")]
        else { return arguments }
        var (first, rest, last) = (Array(arguments[..<count]), Array(arguments[count...]), [String]())
        var areAllNamed = true
        for parameter in signature.parameters where parameter.kind == .argument {
            guard let index = rest.firstIndex(where: { name($0) == signature.commandLineName(of: parameter) }),
                poolNames.values.contains(name(rest[index])), rest[index].contains("=") || index + 1 < rest.count
            else {
                areAllNamed = false
                continue
            }
            let option = rest.remove(at: index)
            let value = option.contains("=") ? String(option.drop { $0 != "=" }.dropFirst()) : rest.remove(at: index)
            if areAllNamed { first.append(value) } else { last.append(value) }
        }
        return first + rest + last
    }

    // MARK: Descriptions for the tool

    /// The reply to `get_command_descriptions`.
    package static let descriptions = Bytes(
        JSONFields(
            all.sorted { $0.key < $1.key }.enumerated().map { index, entry in
                ("cmd\(1000 + index)", entry.value.description(of: entry.key))
            }
        ).json)

    private func description(of words: String) -> JSONFields {
        let signature =
            words.split(separator: " ").map { String($0) as any JSONPart }
            + parameters.map { $0.description(as: commandLineName(of: $0)) }
        return [
            "sig": JSONText(json: "[\(signature.map(\.json).joined(separator: ","))]"), "help": command.entry.help,
            "module": "mon", "perm": command.changes ? "rw" : "r", "flags": 0,
        ]
    }

    // MARK: Parsing the tool's arguments

    /// Parses the arguments that follow `first`. They may have the signature's names or Ceph's, which many tools
    /// hard-code. Throws for an argument that the native command does not have.
    func parse(_ given: [String: [String]], after first: [String] = []) throws -> any ClusterCommand {
        let values = try renameArguments(given)
        var words: [String] = [], ordered = first
        for parameter in parameters {
            guard let given = values[parameter.name] else { continue }
            switch parameter.kind {
            case .argument: ordered += given
            case .option: words += given.map { "\(parameter.optionName)=\($0)" }
            case .flag: if given == ["true"] { words.append(parameter.optionName) }
            }
        }
        return try command.parse(words + (ordered.isEmpty ? [] : ["--"]) + ordered)
    }
}

extension CephSignature.Parameter {
    fileprivate func description(as name: String) -> JSONFields {
        var fields: JSONFields = ["name": name, "type": kind == .flag ? "CephBool" : "CephString"]
        if isList { fields["n"] = "N" }
        if isOptional || isList || kind != .argument { fields["req"] = false }
        return fields
    }
}

// MARK: Properties of commands

private protocol OptionalValue {}
extension Optional: OptionalValue {}
private protocol ListValue {}
extension Array: ListValue {}

/// The role of a command's property on the command line.
private protocol ParameterShape {
    static var kind: CephSignature.Kind { get }
    static var value: Any.Type { get }
    /// The type of an option group, whose properties take the place of this one.
    static var inner: (any ParsableArguments.Type)? { get }
}

extension ParameterShape { static var inner: (any ParsableArguments.Type)? { nil } }

extension Argument: ParameterShape {
    fileprivate static var kind: CephSignature.Kind { .argument }
    fileprivate static var value: Any.Type { Value.self }
}

extension Option: ParameterShape {
    fileprivate static var kind: CephSignature.Kind { .option }
    fileprivate static var value: Any.Type { Value.self }
}

extension Flag: ParameterShape {
    fileprivate static var kind: CephSignature.Kind { .flag }
    fileprivate static var value: Any.Type { Value.self }
}

extension OptionGroup: ParameterShape {
    fileprivate static var kind: CephSignature.Kind { .argument }
    fileprivate static var value: Any.Type { Value.self }
    fileprivate static var inner: (any ParsableArguments.Type)? { Value.self }
}
