import ArgumentParser
import ClusterMap
import Glibc
import Wire

/// `osd pool application …`: the applications of pools, and their key-value metadata.
enum PoolApplicationCommands {
    struct Enable: ClusterCommand, CommandAlias {
        typealias Handler = PoolCommands.SetVariable
        static let entry = CommandEntry(
            "osd pool application enable", "Set the application of a pool, such as rbd.", wireCommand: "osd pool set")
        @Argument(help: "Its name.") var name: String
        @Argument(help: "What it is for.") var application: String
        @Flag(help: "Replace the present application.") var yesIReallyMeanIt = false
        var variable = "application"
        var enable = true
        static let wire: WireFields = ["name": "pool", "application": "val"]
    }

    /// Refuses to replace a pool's application.
    static func checkSameApplication(_ pool: Pool, _ application: String)
        throws(CommandFailure)
    {
        guard !pool.application.isEmpty, pool.application != application else { return }
        throw CommandFailure(
            EPERM,
            "pool '\(pool.name)' is for \(pool.application): use another pool, or take it from \(pool.application) with "
                + "--yes-i-really-mean-it")
    }

    struct Disable: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd pool application disable", "Remove the application of a pool.")
        @Argument(help: "Its name.") var name: Name
        @Argument(help: "What it was for.") var application: String
        @Flag(help: "Confirm that the application no longer uses it.") var yesIReallyMeanIt = false
        static let wire: WireFields = ["name": "pool", "application": "app"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            var pool = try draft.map.existingPool(name)
            guard yesIReallyMeanIt else {
                throw CommandFailure(
                    EPERM,
                    "programs may refuse pool '\(pool.name)' when it is not for \(application): add --yes-i-really-mean-it"
                )
            }
            try draft.records.guardOutsideFileSystems(pool, "lose its application")
            for (name, _) in draft.records.options(of: pool.id, under: keyPrefix(application)) {
                try draft.setOption(keyPrefix(application) + name, of: pool.id, to: nil)
            }
            if pool.application == application {
                pool.application = ""
                draft.set(pool)
            }
            return "disable application '\(Text.short(application))' on pool '\(pool.name)'"
        }
    }

    private static func keyPrefix(_ application: String) -> String { "application/\(application)/" }

    struct SetValue: ClusterCommand, CommandAlias {
        typealias Handler = ChangeValue
        static let entry = CommandEntry(
            "osd pool application set", "Store a note, a key with a value, with the application of a pool.")
        @Argument(help: "Its name.") var name: String
        @Argument(help: "What it is for.") var application: String
        @Argument(help: "The key.") var key: String
        @Argument(help: "Its value.") var value: String
        static let wire: WireFields = ["name": "pool", "application": "app"]
    }

    struct RemoveValue: ClusterCommand, CommandAlias {
        typealias Handler = ChangeValue
        static let entry = CommandEntry("osd pool application rm", "Remove a note of a pool's application.")
        @Argument(help: "The pool's name.") var name: String
        @Argument(help: "What it is for.") var application: String
        @Argument(help: "The key.") var key: String
        static let wire: WireFields = ["name": "pool", "application": "app"]
    }

    struct ChangeValue: ChangeHandler {
        var pool: Name
        var application: String
        var key: String
        var value: String?
        static let wire: WireFields = ["application": "app"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let pool = try draft.map.existingPool(pool)
            guard pool.application == application else {
                throw CommandFailure(
                    ENOENT,
                    "pool '\(pool.name)' is not for \(Text.short(application)): `osd pool application get` shows what pools are for"
                )
            }
            for text in [key, value ?? ""] where text.utf8.count > MapLimits.name || text.contains("/") && text == key {
                throw CommandFailure(
                    EINVAL, "'\(Text.short(text))' is not a valid key: give up to \(MapLimits.name) bytes without '/'")
            }
            try draft.setOption(keyPrefix(application) + key, of: pool.id, to: value)
            let what = "application '\(application)' key '\(key)'"
            return CommandResult(
                value.map { "set \(what) to '\(Text.short($0))' on pool '\(pool.name)'" }
                    ?? "removed \(what) on pool '\(pool.name)'")
        }
    }

    struct Get: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd pool application get", "Show the applications of pools, with their notes.")
        @Argument(help: "A pool's name. Default: all.") var name: Name?
        @Argument(help: "What it is for.") var application: String?
        @Argument(help: "The key.") var key: String?
        static let wire: WireFields = ["name": .nonEmpty("pool"), "application": "app"]

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            guard let name else {
                var all: JSONFields = [:]
                for pool in view.map.namedPools { all[pool.name.text] = applicationFields(of: pool, view.records) }
                return CephReport(all)
            }
            let pool = try view.map.existingPool(name)
            guard let application else { return CephReport(applicationFields(of: pool, view.records)) }
            guard pool.application == application else {
                throw CommandFailure(ENOENT, "pool '\(pool.name)' is not for \(Text.short(application))")
            }
            guard let key else { return CephReport(metadataFields(of: pool, view.records)) }
            guard let value = view.records.option(keyPrefix(application) + key, of: pool.id) else {
                throw CommandFailure(ENOENT, "'\(Text.short(key))' is not set on pool '\(pool.name)'")
            }
            return CephReport(value, text: value)
        }
    }

    /// A pool's application, with its key-value metadata.
    static func applicationFields(of pool: Pool, _ records: MonitorRecords) -> JSONFields {
        pool.application.isEmpty ? [:] : [pool.application: metadataFields(of: pool, records)]
    }

    private static func metadataFields(of pool: Pool, _ records: MonitorRecords) -> JSONFields {
        var fields: JSONFields = [:]
        for (name, value) in records.options(of: pool.id, under: keyPrefix(pool.application)) { fields[name] = value }
        return fields
    }
}
