import FoundationEssentials
import JSONTree
import Protocol
import Wire

/// Why a command cannot be parsed.
package struct CephCommandError: Error, CustomStringConvertible { package let description: String }

/// A command as Ceph's tools send it: JSON with the words as `prefix`, and named arguments. This type translates it
/// into a native command, and the reply into what those tools print.
package struct CephCommand {
    package private(set) var words: [String]
    package private(set) var arguments: [String: String] = [:]
    /// The parsed command; nil if the reply is passed on unchanged.
    private var command: (any ClusterCommand)?
    private let format: String
    /// True if the reply contains all of Ceph's output formats.
    private var hasFormats = false

    private static let formats = ["plain", "json", "json-pretty", "xml", "xml-pretty", "yaml"]

    /// The value of an argument as a list of strings, which is empty for a flag that is not set.
    private struct Value: Decodable {
        let texts: [String]

        init(from decoder: any Decoder) throws {
            let container = try decoder.singleValueContainer()
            if container.decodeNil() {
                texts = []
            } else if let flag = try? container.decode(Bool.self) {
                texts = flag ? ["true"] : []
            } else if let number = try? container.decode(Int64.self) {
                texts = ["\(number)"]
            } else if let number = try? container.decode(Double.self) {
                texts = ["\(number)"]
            } else if let text = try? container.decode(String.self) {
                texts = [text]
            } else {
                texts = try container.decode([Value].self).flatMap(\.texts)
            }
        }
    }

    package init(_ json: String) throws(CephCommandError) {
        let parts = try Self.parseJSON(of: json)
        var (prefix, values) = (parts.prefix, parts.values)
        format = parts.format
        if ["osd blocklist", "osd blacklist"].contains(prefix) { prefix = try Self.blocklistCommand(&values) }
        words = prefix.split(separator: " ").map(String.init)
        guard let (signature, rest) = CephSignature.find(words) else {
            // These commands are unknown to Ceph, or share their words with a Ceph command but take other arguments.
            guard ClusterCommands.others[CommandTable.fullCommand(words)] == nil, words.first != PlanRequest.word else {
                throw CephCommandError(description: "'\(Text.short(prefix))' is only for Nacre's programs: use `nacre`")
            }
            // The leader may run a newer release that knows the command.
            arguments = values.mapValues { $0.joined(separator: " ") }
            return
        }
        let entry = signature.command.entry
        if entry.group.hasPrefix("osd blocklist") { Self.roundSeconds(&values) }
        do {
            let command = try signature.parse(values, after: rest)
            self.command = command
            arguments = try command.arguments
        } catch let error as CephCommandError {
            throw error
        } catch {
            throw CephCommandError(description: signature.command.message(for: error))
        }
        words = entry.wireCommand.split(separator: " ").map(String.init)
        if entry.group == "osd blocklist" { identifyClientByID() }
        hasFormats = Self.hasFormats(signature.command)
        arguments[Caller.argument] = entry.outputFormat(for: "ceph", isOfCeph: true, isForPeople: format == "plain")
    }

    private static func parseJSON(
        of json: String
    ) throws(CephCommandError) -> (prefix: String, format: String, values: [String: [String]]) {
        var values: [String: [String]]
        do { values = try JSONDecoder().decode([String: Value].self, from: Data(json.utf8)).mapValues(\.texts) } catch {
            throw CephCommandError(description: "the command is not in JSON")
        }
        guard let prefix = values.removeValue(forKey: "prefix")?.first, !prefix.isEmpty else {
            throw CephCommandError(description: "the command has no 'prefix'")
        }
        let format = values.removeValue(forKey: "format")?.first { !$0.isEmpty } ?? "plain"
        guard formats.contains(format) else {
            throw CephCommandError(
                description: "format '\(Text.short(format))' is not available: give plain, json, xml or yaml")
        }
        // The target is the recipient, and not an argument.
        values["target"] = nil
        return (prefix, format, values.filter { !$0.value.isEmpty })
    }

    /// A query to one daemon, as `ceph tell` sends it. The monitors can answer for all daemons.
    package init(_ json: String, to daemon: String) throws(CephCommandError) {
        let (query, format, values) = try Self.parseJSON(of: json)
        guard query != "config set", query != "injectargs" else {
            throw CephCommandError(description: "\(daemon) takes no settings for itself: use `ceph config set`")
        }
        // Ceph's tools use the argument names of the cluster-wide `config get`, whose first argument is `who`.
        let option = query == "config get" ? ["key", "var", "who"].compactMap { values[$0]?.first }.first : nil
        let asked = ([query] + [option].compactMap(\.self)).joined(separator: " ")
        words = ["tell"]
        arguments = ["who": daemon, "args": asked, Caller.argument: "ceph"]
        self.format = format
        hasFormats = true
    }

    /// Whether the manager serves this command. Clients authenticate to the manager with a ticket that any OSD could
    /// forge. So the manager changes only the contents of file systems, which OSDs can change anyway, and reveals only
    /// file system keys.
    package static func isForManager(_ json: String) -> Bool {
        let words = words(of: json).split(separator: " ").map(String.init)
        if words == SubvolumeKeyCommands.listCommand || words == SubvolumeKeyCommands.removeCommand { return true }
        if words == SubvolumeKeyCommands.authorizeCommand || words == SubvolumeKeyCommands.deauthorizeCommand {
            return (try? parseJSON(of: json))?.values["allow_existing_id"] == nil
        }
        guard let command = CephSignature.find(words)?.signature.command else { return false }
        return !command.changes && ["pg", "osd", "fs"].contains(words[0])
    }

    /// The command's `prefix`; empty if there is none.
    package static func words(of json: String) -> String {
        (try? JSONDecoder().decode([String: Value].self, from: Data(json.utf8)))?["prefix"]?.texts.first ?? ""
    }

    // MARK: The reply

    /// The output and the status message that the tool prints for a reply.
    package func answer(to reply: CommandReply) -> (message: String, output: Bytes) {
        guard !reply.output.isEmpty else { return (reply.message, reply.output) }
        if hasFormats, let response = try? CephReport(json: reply.output) {
            // Ceph prints a path or a single value without quotes, in every format.
            let isValue = words.first == "fs" && response.json.hasPrefix("\"")
            let text = format == "plain" || isValue ? Bytes(response.text) : formatted(Bytes(response.json))
            return (response.note ?? reply.message, text)
        }
        return (reply.message, command.map { formatOutput($0, reply.output) } ?? reply.output)
    }

    private static func hasFormats<Command: ClusterCommand>(_ type: Command.Type) -> Bool {
        type.entry.script != nil || Command.Reply.self == CephReport.self
    }

    private func formatOutput<Command: ClusterCommand>(_ command: Command, _ output: Bytes) -> Bytes {
        guard Command.Reply.self != NoReport.self, let reply = try? Command.Reply(json: output) else {
            return output
        }
        return format == "plain" ? Bytes(command.text(reply)) : formatted(reply.json())
    }

    private func formatted(_ json: Bytes) -> Bytes {
        switch format {
        case "json": json
        case "json-pretty": Bytes(JSONLayout.pretty(json.array))
        case "yaml": Bytes(YAMLText.of(json))
        default:
            Bytes(
                XMLText.of(
                    json, XMLNames(command.map { type(of: $0).entry.root } ?? "report"), isPretty: format != "xml"))
        }
    }

    // MARK: The blocklist

    /// Translates Ceph's single blocklist command, whose operation is an argument. Returns the native command's words,
    /// and removes the operation from `values`.
    private static func blocklistCommand(_ values: inout [String: [String]]) throws(CephCommandError) -> String {
        let actions = ["blocklistop", "blacklistop"].compactMap { values.removeValue(forKey: $0)?.first }
        let range = values.removeValue(forKey: "range") ?? []
        guard let action = actions.first, action == "add" || action == "rm", range.isEmpty || range == ["range"] else {
            throw CephCommandError(description: "'osd blocklist' needs add, rm, range add or range rm")
        }
        if action == "rm" { values["expire"] = nil }
        return (["osd", "blocklist"] + range + [action]).joined(separator: " ")
    }

    /// Converts durations to whole seconds for the native command. Ceph also accepts fractions of seconds, and 0.
    private static func roundSeconds(_ values: inout [String: [String]]) {
        for name in ["expire", "seconds"] {
            guard let text = values[name]?.first, let seconds = Double(text), seconds >= 0,
                let whole = UInt64(exactly: seconds.rounded(.up))
            else { continue }
            values[name] = ["\(max(1, whole))"]
        }
    }

    /// Names the client by its ID, which monitors of all releases understand.
    private mutating func identifyClientByID() {
        guard let text = arguments["client"], let entry = try? BlocklistEntry.parseAddress(text), case .client = entry
        else {
            return
        }
        arguments["client"] = entry.name
        arguments["addr"] = text
    }
}
