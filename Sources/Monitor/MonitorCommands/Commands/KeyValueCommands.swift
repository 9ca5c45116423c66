import ArgumentParser
import Glibc
import Wire

/// `config-key …`: values that programs store with the monitors, such as keys of encrypted disks.
enum KeyValueCommands {
    private static let prefix = "key/"
    private static func recordKey(_ name: String) throws(CommandFailure) -> Bytes {
        guard name.utf8.count <= 1024 else {
            throw CommandFailure(ENAMETOOLONG, "the key has \(name.utf8.count) bytes, the limit is 1024")
        }
        return Bytes(prefix + name)
    }

    struct Put: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("config-key set", "Store a value with the monitors.", aliases: ["put"])
        @Argument(help: "Its key.") var key: String
        @Argument(help: "The value; with -i that of a file.") var value: String?
        var input = CommandInput()
        static let wire: WireFields = ["value": "val"]
        static var inputKind: String? { "a value" }

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let record = try recordKey(key), value = value.map { Bytes($0) } ?? input.bytes
            guard value.count <= maxValueBytes else {
                throw CommandFailure(EFBIG, "the value has \(value.count) bytes, the limit is \(maxValueBytes)")
            }
            try draft.requireRoomForRecord(for: record, "")
            if draft.records[record] != value { draft.setRecord(record, to: value) }
            return "set \(Text.short(key))"
        }
    }

    /// The same limit as in Ceph.
    private static let maxValueBytes = 64 << 10

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("config-key rm", "Remove a value.", aliases: ["del"])
        @Argument(help: "Its key.") var key: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let record = try recordKey(key)
            guard draft.records[record] != nil else { return "no such key '\(Text.short(key))'" }
            draft.setRecord(record, to: nil)
            return "key deleted"
        }
    }

    struct Get: ClusterCommand, QueryHandler {
        static let entry = CommandEntry("config-key get", "Show a value as it is.")
        @Argument(help: "Its key.") var key: String

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            CommandResult(output: try existingValue(key, view))
        }
    }

    struct Exists: ClusterCommand, QueryHandler {
        static let entry = CommandEntry("config-key exists", "Check whether there is a value.")
        @Argument(help: "Its key.") var key: String

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            _ = try existingValue(key, view)
            return "key '\(Text.short(key))' exists"
        }
    }

    private static func existingValue(_ name: String, _ view: ClusterView) throws(CommandFailure)
        -> Bytes
    {
        guard let value = view.records[try recordKey(name)] else {
            throw CommandFailure(ENOENT, "key '\(Text.short(name))' doesn't exist: `config-key ls` lists those that do")
        }
        return value
    }

    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("config-key ls", "Show the keys.", aliases: ["list"])

        func reply(_ view: ClusterView) -> CephReport {
            CephReport(view.records.withPrefix(Bytes(prefix)).map { String($0.key) })
        }
    }

    struct Dump: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("config-key dump", "Show the keys with their values.")
        @Argument(help: "What the keys begin with.") var start: String?
        static let wire: WireFields = ["start": "key"]

        func reply(_ view: ClusterView) -> CephReport {
            let start = start ?? ""
            let found = view.records.withPrefix(Bytes(prefix)).map { (String($0.key), $0.value) }.filter {
                $0.0.hasPrefix(start)
            }
            return CephReport(
                JSONFields(
                    found.map { name, value in
                        let isText = !value.array.contains { $0 < 0x20 && $0 != 0x0a && $0 != 0x09 || $0 >= 0x7f }
                        return (name, isText ? String(value) : "<<< binary blob of length \(value.count) >>>")
                    }))
        }
    }
}
