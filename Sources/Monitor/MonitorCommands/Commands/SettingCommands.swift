import ArgumentParser
import Authentication
import ClusterMap
import Glibc
import Protocol
import Wire

/// `config …`: the settings that administrators change for running daemons and clients.
enum SettingCommands {
    /// The help for the target of a setting.
    private static let targetHelp: ArgumentHelp = "global, mon, osd, client, or one of them such as osd.3."

    struct Change: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "config set", "Set an option of daemons or clients, also for later starts.",
            discussion: "`nacre config ls` lists the options, `nacre config help OPTION` says what they do.",
            script: CephFormat(.allOfCeph))
        @Argument(help: targetHelp) var who: String
        @Argument(help: "The option.") var name: String
        @Argument(help: "Its value.") var value: String
        var caller = Caller()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let target = try SettingTarget(typed: who), option = try option(named: name, for: caller)
            let value = option.normal(value)
            guard option.takes(value) else {
                throw CommandFailure(EINVAL, "\(option.name) is '\(Text.short(value))': give \(option.range)")
            }
            guard !option.isGlobal || target.owner == nil else {
                throw CommandFailure(EINVAL, "all daemons must use the same value: set \(option.name) for global")
            }
            // Options that earlier releases accepted for any target are still accepted for any target.
            let isForOthers = target.owner.map { $0 != option.owner } ?? false
            if isForOthers, option.isUsed && !option.wasUnused || option.feature != nil {
                throw CommandFailure(
                    EINVAL,
                    """
                    \(option.name) has no effect for \(Text.short(target.text)): set it for \(option.owner.rawValue) or \
                    global
                    """
                )
            }
            let isForOneMonitor = target.owner == .monitors && target.isOne
            guard !isForOneMonitor || !option.isUsed || option.wasUnused else {
                throw CommandFailure(EINVAL, "all monitors must use the same value: set \(option.name) for mon")
            }
            let isKnown =
                draft.records.requiresAuth || EntityName(target.text).map { draft.records.entity($0) != nil } ?? false
            // Ceph's clients send their entity name even without a key.
            guard target.owner != .clients || !target.isOne || isKnown || (option.isForCeph && !option.isUsed) else {
                throw CommandFailure(
                    EINVAL,
                    """
                    \(Text.short(target.text)) has no key, and clients are identified only by their keys: set \
                    \(option.name) for client
                    """
                )
            }
            if let feature = option.feature { try draft.require(feature, for: option.name) }
            let key = MonitorRecords.key(of: option.name, for: target.text)
            let message =
                option.wasUnused && (isForOthers || isForOneMonitor)
                ? "\(option.name) is stored but has no effect there: set it for \(option.owner.rawValue) or global"
                : caveat(on: option, setTo: value, for: self.value)
            guard draft.records[key] != Bytes(value) else { return CommandResult(message) }
            if draft.records[key] == nil, draft.records.settings.count >= MonitorBounds.settings {
                throw CommandFailure(
                    ENOSPC, "\(MonitorBounds.settings) values are set already: remove some with `config rm`")
            }
            draft.setRecord(key, to: Bytes(value))
            return CommandResult(message)
        }
    }

    /// A warning for a setting that does less than it seems to.
    private static func caveat(on option: DaemonOption, setTo value: String, for given: String) -> String {
        guard option.isUsed else {
            if option.isForCeph { return "\(option.name) applies only to Ceph's clients, not to `nacre` and gateways" }
            return "\(option.name) is stored but has no effect: \(option.help)"
        }
        return value == given || option.kind == .flag ? "" : "\(option.name) is set to \(value): it is in whole seconds"
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "config rm", "Remove a setting.", aliases: ["remove"], script: CephFormat(.allOfCeph))
        @Argument(help: targetHelp) var who: String
        @Argument(help: "The option.") var name: String
        var caller = Caller()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let target = try SettingTarget(typed: who)
            let name = DaemonOption.named(name)?.name ?? name
            let key = MonitorRecords.key(of: name, for: target.text)
            // An option that only another release knows can be removed, too.
            if draft.records[key] == nil {
                if caller.isOfCeph, DaemonOption.named(name) == nil {
                    return "\(Text.short(name)) is not set"
                }
                let option = try option(named: name, for: caller)
                return "\(option.name) is not set for \(Text.short(target.text))"
            }
            draft.setRecord(key, to: nil)
            return ""
        }
    }

    struct Get: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "config get", "Show the settings of a daemon or client, or the value of one option.")
        @Argument(help: targetHelp) var who: String
        @Argument(help: "The option. Default: all that are set.") var key: String?
        var caller = Caller()
        static let wire: WireFields = ["key": .nonEmpty]

        func reply(_ view: ClusterView) throws(CommandFailure) -> SettingReply {
            let target = try SettingTarget(typed: who)
            if let key {
                return SettingReply.value(view.value(try option(named: key, for: caller), for: target).value)
            }
            let known = DaemonOption.used(by: target.owner)
            let unused = Set(view.records.settings.map(\.name)).sorted().compactMap(DaemonOption.named).filter {
                !$0.isUsed
            }
            return SettingReply.all(
                (known + unused).compactMap { view.records.setting($0, for: target) }.map {
                    SettingReport(section: $0.target, name: $0.name, value: $0.value)
                })
        }
    }

    struct Dump: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("config dump", "Show all settings.")
        func text(_ settings: [SettingReport]) -> String { settings.table }

        func reply(_ view: ClusterView) -> [SettingReport] {
            let sections = ["global", "mon", "mgr", "osd", "client"]
            func rank(_ target: String) -> Int { sections.firstIndex { target.hasPrefix($0) } ?? sections.count }
            let sorted = view.records.settings.sorted {
                (rank($0.target), $0.target, $0.name) < (rank($1.target), $1.target, $1.name)
            }
            return sorted.map { SettingReport(section: $0.target, name: $0.name, value: $0.value) }
        }
    }

    struct Show: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "config show", "Show the values that apply to a daemon or client.", aliases: ["show-with-defaults"])
        @Argument(help: "Such as osd.3.") var who: String
        @Argument(help: "The option. Default: all.") var key: String?
        var caller = Caller()
        static let wire: WireFields = ["key": .nonEmpty]
        func text(_ settings: [EffectiveSetting]) -> String {
            if key != nil, let only = settings.first { return only.value }
            let titles: [(String, Alignment)] = [("NAME", .left), ("VALUE", .left), ("SOURCE", .left)]
            return TextFormat.table(titles, settings.map { [$0.name, $0.value, $0.source] })
        }

        func reply(_ view: ClusterView) throws(CommandFailure) -> [EffectiveSetting] {
            let target = try SettingTarget(typed: who)
            if let osd = target.osd { _ = try view.map.existing(osd) }
            let selected =
                if let key { [try option(named: key, for: caller)] } else { DaemonOption.used(by: target.owner) }
            return selected.map { option in
                let (value, isSet) = view.value(option, for: target)
                return EffectiveSetting(name: option.name, value: value, source: isSet ? "mon" : "default")
            }
        }
    }

    struct History: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("config log", "Show who has changed which setting, newest first.")
        @Argument(help: "How many changes. Default: 10.") var number: NumberArgument<Int>?
        func text(_ lines: [LogReport]) -> String { lines.map { $0.text + "\n" }.joined() }

        func reply(_ view: ClusterView) throws(CommandFailure) -> [LogReport] {
            let count = try number?.value(in: 1...Int(MonitorBounds.logLines)) ?? 10
            let lines = view.records.log(.audit).filter { line in
                // What follows the command may be a client's text.
                let command = line.text.firstRange(of: "' cmd='").map { line.text[$0.upperBound...] } ?? ""
                return line.user == nil && (command.hasPrefix("config set ") || command.hasPrefix("config rm "))
            }
            return lines.reversed().prefix(count).map { LogReport($0, in: .audit, map: view.map) }
        }
    }

    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("config ls", "List all options.")

        func reply(_ view: ClusterView) -> [String] { names }
    }

    /// Nacre's options, and then those of Ceph's clients.
    private static var names: [String] { DaemonOption.all.map(\.name) + DaemonOption.ofCeph.keys.sorted() }

    struct Help: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("config help", "Show what an option does, and what values it takes.")
        @Argument(help: "The option.") var key: String
        var caller = Caller()

        func reply(_ view: ClusterView) throws(CommandFailure) -> OptionReport {
            let option = try option(named: key, for: caller)
            return OptionReport(
                name: option.name, desc: option.help, type: option.range, default: option.standard,
                services: [option.owner.rawValue])
        }
    }
}

extension SettingTarget {
    fileprivate init(typed text: String) throws(CommandFailure) {
        guard let target = SettingTarget(text) else {
            throw CommandFailure(
                EINVAL, "'\(Text.short(text))' has no options: give global, mon, osd, client, osd.N or client.NAME")
        }
        self = target
    }
}

extension SettingCommands {
    private static func option(named name: String, for caller: Caller) throws(CommandFailure) -> DaemonOption {
        // `ceph` reports an unknown option as an invalid argument only when it is being set.
        do throws(CommandFailure) { return try option(named: name) } catch {
            throw caller.isOfCeph ? CommandFailure(EINVAL, error.message) : error
        }
    }

    /// The value that an option has for a daemon of this name.
    static func value(_ option: DaemonOption, for name: String, _ view: ClusterView) -> String {
        SettingTarget(name).map { view.value(option, for: $0).value } ?? option.standard
    }

    static func option(named name: String) throws(CommandFailure) -> DaemonOption {
        guard let option = DaemonOption.named(name) else {
            if let variable = CompressionOption.allCases.map(\.rawValue).first(where: name.hasSuffix) {
                throw CommandFailure(
                    ENOENT, "there is no option '\(Text.short(name))': set the variable \(variable) of each pool")
            }
            // Compares only the first characters. A name longer than any option is not a typo, and the time grows with
            // the square of the length.
            let typed = name.prefix(64)
            let distances = names.map { (name: $0, distance: $0.difference(from: typed).count) }
            let near = distances.min { $0.distance < $1.distance }
            throw CommandFailure(
                ENOENT,
                "there is no option '\(Text.short(name))', the nearest is '\(near?.name ?? "")': `config ls` lists all")
        }
        return option
    }
}

extension ClusterView {
    /// The value of an option for a target, and whether it was set.
    fileprivate func value(_ option: DaemonOption, for target: SettingTarget) -> (value: String, isSet: Bool) {
        if let set = records.setting(option, for: target) { return (set.value, true) }
        return (started[option.name] ?? option.standard(with: map.flags), false)
    }
}
