import ClusterMap
import Glibc
import Protocol
import Wire

/// Why a command is refused: an errno, and a line that names the item, the limit and what to do.
package struct CommandFailure: Error {
    package var errno: Int32
    package var message: String
    /// The output that scripts get although the command is refused.
    var reply: CephReport?
    /// True if the command only has to wait, and is evaluated again in the next epoch.
    var isLater = false

    package init(_ errno: Int32, _ message: String, reply: CephReport? = nil) {
        self.errno = errno
        self.message = message
        self.reply = reply
    }

    static let later: CommandFailure = {
        var failure = CommandFailure(EAGAIN, "")
        failure.isLater = true
        return failure
    }()
}

/// The result of a successful command.
package struct CommandResult {
    var message: String
    var output: Bytes = .empty

    init(_ message: String) { self.message = message }

    init(_ report: some Report) {
        message = ""
        output = report.json()
    }
}

/// The command handlers, by their words.
package enum CommandTable {
    package typealias Read = @Sendable (ClusterView, CommandArguments) throws(CommandFailure) -> CommandResult
    package typealias Change =
        @Sendable (inout MapDraft, ClusterView, CommandArguments) throws(CommandFailure) -> CommandResult

    package enum Function: Sendable {
        /// A query, answered immediately from the committed state.
        case read(Read)
        /// A change, evaluated in the next epoch.
        case change(Change)
        /// A command that the active server of the file system `vol_name` executes.
        case metadataServer
    }

    private static let functions: [String: Function] = {
        var functions = ClusterCommands.others.merging(MirrorCommands.functions) { $1 }
        functions.merge(OverviewCommands.functions) { $1 }
        for entry in (ClusterCommands.all + ClusterCommands.ofPeers).map({ $0.entry }) {
            for words in entry.spellings { functions[words] = entry.function }
        }
        return functions
    }()

    /// The handlers for Ceph's output formats.
    private static let formats: [String: Read] = {
        var formats: [String: Read] = [:]
        for entry in ClusterCommands.all.map({ $0.entry }) {
            guard let function = entry.script?.handler else { continue }
            for words in entry.spellings + [entry.wireCommand] { formats[words] = function }
        }
        return formats
    }()

    /// The handler for these words; `pool …` is short for `osd pool …`.
    package static func find(_ words: [String]) -> Function? {
        functions[fullCommand(words)]
    }

    /// The full words under which a handler is registered.
    package static func fullCommand(_ words: [String]) -> String {
        (words.first == "pool" ? "osd " : "") + words.joined(separator: " ")
    }

    package static func unknown(_ request: CommandRequest) -> CommandReply {
        let words = Text.short(request.words.joined(separator: " "))
        return CommandReply(
            number: request.number, errno: EINVAL, message: "the monitor knows no command '\(words)'")
    }

    /// Executes a query.
    package static func read(_ request: CommandRequest, _ read: Read, _ view: ClusterView) -> CommandReply {
        do throws(CommandFailure) {
            let arguments = CommandArguments(request)
            if arguments.format != nil, let other = formats[fullCommand(request.words)] {
                return reply(request, try other(view, arguments))
            }
            return reply(request, try read(view, arguments))
        } catch {
            return CommandReply(
                number: request.number, errno: error.errno, message: Text.truncated(error.message),
                output: error.reply?.json() ?? .empty)
        }
    }

    /// Executes a command that changes the draft, and returns its reply; nil if it must wait for the next epoch.
    package static func change(_ request: CommandRequest, _ draft: inout MapDraft, context view: ClusterView)
        -> CommandReply?
    {
        guard case .change(let change) = find(request.words) else {
            preconditionFailure("\(request.words) is queued and changes nothing")
        }
        do throws(CommandFailure) {
            // A command that is refused half-way must leave no change behind.
            var attempt = draft
            var result = try change(&attempt, view, CommandArguments(request))
            try StretchGuard.review(&attempt, after: draft, view)
            let warnings = ClientAccess.warnings(after: attempt, before: draft, view)
            if !warnings.isEmpty { result.message = (warnings + [result.message]).joined(separator: "\n") }
            draft = attempt
            return reply(request, result)
        } catch {
            if error.isLater { return nil }
            return CommandReply(number: request.number, errno: error.errno, message: Text.truncated(error.message))
        }
    }

    private static func reply(_ request: CommandRequest, _ result: CommandResult) -> CommandReply {
        guard result.output.count <= MonitorLimits.output else {
            let message = "the answer has \(result.output.count) bytes, the limit is \(MonitorLimits.output)"
            return CommandReply(number: request.number, errno: EMSGSIZE, message: message)
        }
        let message = Text.truncated(result.message)
        return CommandReply(number: request.number, errno: 0, message: message, output: result.output)
    }
}

/// The arguments of a command. Invalid ones are refused with an explanation.
package struct CommandArguments {
    private let request: CommandRequest

    package init(_ request: CommandRequest) { self.request = request }

    /// The command's input file; empty if there is none.
    var input: Bytes { request.input }

    /// The name of the calling program, if the output format depends on it.
    var format: String? { request.arguments[Self.formatName] }
    package static let formatName = "form"

    /// Appended to the program's name if the output must be machine-readable.
    static let programSuffix = " data"

    /// True if the caller expects Ceph's output format rather than Nacre's.
    var isOfCeph: Bool { format.map { !$0.hasPrefix("nacre") } ?? false }
    /// True if the output must be machine-readable.
    var isForProgram: Bool { format?.hasSuffix(Self.programSuffix) == true }

    /// All arguments that are given.
    var all: [String: String] { request.arguments }

    package func optional(_ name: String) -> String? { request.arguments[name] }

    func required(_ name: String) throws(CommandFailure) -> String {
        guard let value = request.arguments[name], !value.isEmpty else {
            throw CommandFailure(EINVAL, "'\(request.words.joined(separator: " "))' needs the argument '\(name)'")
        }
        return value
    }

    /// An argument that is a name chosen by a user.
    func name(_ name: String) throws(CommandFailure) -> Name { Name(try required(name)) }

    /// An integer in a range; nil when the argument is missing.
    package func number<Value: FixedWidthInteger & Sendable>(
        _ name: String, in range: ClosedRange<Value>
    ) throws(CommandFailure) -> Value? {
        guard let text = request.arguments[name] else { return nil }
        return try Self.number(text, name, in: range)
    }

    static func number<Value: FixedWidthInteger & Sendable>(
        _ text: String, _ name: String, in range: ClosedRange<Value>
    ) throws(CommandFailure) -> Value {
        guard let value = Value(text), range.contains(value) else {
            throw CommandFailure(
                EINVAL,
                "\(name) is '\(Text.short(text))': give a number from \(range.lowerBound) to \(range.upperBound)")
        }
        return value
    }

    /// True when the flag is given.
    func flag(_ name: String) -> Bool { request.arguments[name] == "true" }

    /// The OSDs of the argument `ids`: numbers, or names such as `osd.3`. `all` is accepted if a map is given.
    func osds(in map: OSDMap? = nil) throws(CommandFailure) -> [OSDID] {
        if let map, ["all", "any", "*"].contains(optional("ids")) { return Array(map.osds.keys) }
        var found: [OSDID] = []
        for argument in try required("ids").split(separator: " ") {
            let osd = try Self.osd(String(argument))
            if !found.contains(osd) { found.append(osd) }
        }
        return found
    }

    /// An OSD given by its number or its name.
    static func osd(_ argument: String) throws(CommandFailure) -> OSDID {
        let digits = argument.hasPrefix("osd.") ? argument.dropFirst(4) : argument[...]
        guard let number = Int32(digits), number >= 0 else {
            throw CommandFailure(EINVAL, "'\(Text.short(argument))' is not an OSD: give a number or osd.NUMBER")
        }
        return OSDID(number)
    }
}
