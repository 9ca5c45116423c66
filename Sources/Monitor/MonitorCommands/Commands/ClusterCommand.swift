import ArgumentParser
import Wire

/// A command that administrators type and a monitor executes. One type defines all of it: words, help, arguments, the
/// handler, and the text form of the reply. The command line and the monitor's dispatch table are both built from these
/// types, so a new command only has to be added to `ClusterCommands`. Each is also one of the kinds of
/// `CommandHandler`, which says how it is answered.
package protocol ClusterCommand: ParsableArguments, CommandHandler {
    static var entry: CommandEntry { get }
    /// What kind of file the command takes as input; nil for a command that takes none.
    static var inputKind: String? { get }
    /// True if the reply contains keys, so an output file must be readable by its owner only.
    var isSecret: Bool { get }
    /// False if programs use the text verbatim, so no newline may follow it.
    var endsLine: Bool { get }
    /// Formats the reply as human-readable text.
    func text(_ reply: Reply) -> String
    /// False if the message shows that a monitor of an earlier release has ignored an argument.
    func isAnswered(by message: String) -> Bool
}

extension ClusterCommand {
    /// Whether the command changes the cluster's state.
    package static var changes: Bool { if case .change = function { true } else { false } }
    package static var inputKind: String? { nil }
    package var isSecret: Bool { false }
    package var endsLine: Bool { true }
    package func isAnswered(by message: String) -> Bool { true }
}

extension ClusterCommand where Reply: ReadableReport {
    package func text(_ reply: Reply) -> String { reply.text }
}

/// The words and the help of a command.
package struct CommandEntry: Sendable {
    /// The words that are typed.
    package let words: String
    /// The last word.
    package let name: String
    /// The words before the last one.
    package let group: String
    /// The one-line help text.
    package let help: String
    /// The longer help text.
    package let discussion: String
    /// Alternatives for the last word.
    package let aliases: [String]
    /// The words that are sent to the monitor.
    package let wireCommand: String
    /// The name of the root element in Ceph's XML.
    package let root: String
    /// False for commands that only scripts for Ceph use: help omits them.
    package let isShown: Bool
    /// The command's output form for scripts written for Ceph, if it has a separate one.
    let script: CephFormat?

    /// `wireCommand` is for a command that is an alias of an existing one, which all monitors know.
    init(
        _ words: String, _ help: String, discussion: String = "", aliases: [String] = [], wireCommand: String? = nil,
        root: String = "report", isShown: Bool = true, script: CephFormat? = nil
    ) {
        let parts = words.split(separator: " ")
        self.words = words
        name = String(parts[parts.count - 1])
        group = parts.dropLast().joined(separator: " ")
        self.help = help
        self.discussion = discussion
        self.aliases = aliases
        self.wireCommand = wireCommand ?? words
        self.root = root
        self.isShown = isShown
        self.script = script
    }

    /// The argument that asks the monitor for `program`'s output format; nil if the reply is the same for all programs.
    package func outputFormat(for program: String, isOfCeph: Bool, isForPeople: Bool) -> String? {
        guard script?.isFor(ceph: isOfCeph, program: !isForPeople) == true else { return nil }
        return program + (isForPeople ? "" : Caller.programSuffix)
    }

    /// The command's words, and those of each alias.
    var spellings: [String] { [words] + aliases.map { group.isEmpty ? $0 : "\(group) \($0)" } }
}
