import ArgumentParser
import Glibc
import Wire

/// `config-key …`: values that programs store with the monitors, such as keys of encrypted disks.
enum KeyValueCommands {
    private static let prefix = "key/"
    private static func recordKey(_ arguments: CommandArguments) throws(CommandFailure) -> (name: String, key: Bytes) {
        let name = try arguments.required("key")
        guard name.utf8.count <= 1024 else {
            throw CommandFailure(ENAMETOOLONG, "the key has \(name.utf8.count) bytes, the limit is 1024")
        }
        return (name, Bytes(prefix + name))
    }

    struct Put: ClusterCommand {
        static let entry = CommandEntry(
            "config-key set", "Store a value with the monitors.", aliases: ["put"], .change(put))
        @Argument(help: "Its key.") var key: String
        @Argument(help: "The value; with -i that of a file.") var value: String?
        static var inputKind: String? { "a value" }
        var arguments: [String: String] { ["key": key].merging(value.map { ["val": $0] } ?? [:]) { $1 } }
    }

    static func put(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let (name, key) = try recordKey(arguments)
        let value = arguments.optional("val").map { Bytes($0) } ?? arguments.input
        guard value.count <= maxValueBytes else {
            throw CommandFailure(EFBIG, "the value has \(value.count) bytes, the limit is \(maxValueBytes)")
        }
        try draft.requireRoomForRecord(for: key, "")
        if draft.records[key] != value { draft.setRecord(key, to: value) }
        return CommandResult("set \(Text.short(name))")
    }

    /// The same limit as in Ceph.
    private static let maxValueBytes = 64 << 10

    struct Remove: ClusterCommand {
        static let entry = CommandEntry("config-key rm", "Remove a value.", aliases: ["del"], .change(remove))
        @Argument(help: "Its key.") var key: String
        var arguments: [String: String] { ["key": key] }
    }

    static func remove(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let (name, key) = try recordKey(arguments)
        guard draft.records[key] != nil else { return CommandResult("no such key '\(Text.short(name))'") }
        draft.setRecord(key, to: nil)
        return CommandResult("key deleted")
    }

    struct Get: ClusterCommand {
        static let entry = CommandEntry("config-key get", "Show a value as it is.", .read(get))
        @Argument(help: "Its key.") var key: String
        var arguments: [String: String] { ["key": key] }
    }

    static func get(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        var result = CommandResult("")
        result.output = try existingValue(view, arguments)
        return result
    }

    struct Exists: ClusterCommand {
        static let entry = CommandEntry("config-key exists", "Check whether there is a value.", .read(exists))
        @Argument(help: "Its key.") var key: String
        var arguments: [String: String] { ["key": key] }
    }

    static func exists(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        _ = try existingValue(view, arguments)
        return CommandResult("key '\(Text.short(try recordKey(arguments).name))' exists")
    }

    private static func existingValue(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure)
        -> Bytes
    {
        let (name, key) = try recordKey(arguments)
        guard let value = view.records[key] else {
            throw CommandFailure(ENOENT, "key '\(Text.short(name))' doesn't exist: `config-key ls` lists those that do")
        }
        return value
    }

    struct List: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry("config-key ls", "Show the keys.", aliases: ["list"], .read(list))
    }

    static func list(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        CommandResult(CephReport(view.records.withPrefix(Bytes(prefix)).map { String($0.key) }))
    }

    struct Dump: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry("config-key dump", "Show the keys with their values.", .read(dump))
        @Argument(help: "What the keys begin with.") var start: String?
        var arguments: [String: String] { start.map { ["key": $0] } ?? [:] }
    }

    static func dump(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        let start = arguments.optional("key") ?? ""
        let found = view.records.withPrefix(Bytes(prefix)).map { (String($0.key), $0.value) }.filter {
            $0.0.hasPrefix(start)
        }
        return CommandResult(
            CephReport(
                JSONFields(
                    found.map { name, value in
                        let isText = !value.array.contains { $0 < 0x20 && $0 != 0x0a && $0 != 0x09 || $0 >= 0x7f }
                        return (name, isText ? String(value) : "<<< binary blob of length \(value.count) >>>")
                    })))
    }
}
