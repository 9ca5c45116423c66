import ArgumentParser
import CommandSupport
import Glibc
import Reports
import Wire

/// `ceph tell` and `ceph daemon`.
struct TellCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tell", abstract: "Query a daemon, or change its options.",
        discussion: """
            `nacre tell osd.3 config show`, `nacre tell 'osd.*' injectargs '--osd-max-backfills 1'`. The monitors \
            answer, and store what is set, so it also applies after a restart.
            """, aliases: ["daemon"])
    @OptionGroup var clientOptions: ClientOptions
    @Argument(parsing: .captureForPassthrough, help: "The daemon, such as osd.3 or osd.*, and the command for it.")
    var words: [String]

    func run() async throws {
        var (clientOptions, rest) = (clientOptions, words[...])
        guard let who = rest.popFirst() else { throw ValidationError("name a daemon") }
        // All words after the daemon's name arrive here, including the output format.
        var asked: [String] = []
        while let argument = rest.popFirst() {
            let parts = argument.split(separator: "=", maxSplits: 1).map(String.init)
            guard ["-f", "--format"].contains(parts.first), !asked.contains("injectargs"),
                let name = parts.count == 2 ? parts[1] : rest.popFirst()
            else {
                asked.append(argument)
                continue
            }
            guard let format = OutputFormat(rawValue: name) else { throw ValidationError("unknown format '\(name)'") }
            clientOptions.format = format
        }
        try await clientOptions.withAdministration { [asked] in try await $0.tellDaemon(who, asked) }
    }
}

/// `ceph tell` and `ceph daemon`: the monitors answer queries about a daemon, and store its settings.
extension Administration {
    /// Queries a daemon, or changes its options.
    package func tellDaemon(_ who: String, _ words: [String]) async throws(CommandError) {
        let name = Self.daemon(who)
        switch words.first {
        case nil: throw CommandError(errno: EINVAL, "give a command for \(name), such as `version`", isUsage: true)
        case "injectargs":
            let options = try Self.options(words.dropFirst())
            // Query first, so that no options are set for a daemon that does not exist.
            let reply = try await queryDaemon(of: name, "injectargs")
            for (option, value) in options { try await set(option, to: value, for: name) }
            output.show(text: reply)
        case "config" where words.count == 4 && words[1] == "set":
            let reply = try await queryDaemon(of: name, "config set")
            try await set(words[2], to: words[3], for: name)
            output.show(text: reply)
        default: output.show(text: try await queryDaemon(of: name, words.joined(separator: " ")))
        }
    }

    private func queryDaemon(of name: String, _ words: String) async throws(CommandError) -> String {
        var arguments = ["who": name, "args": words]
        if Invocation.current.program.isOfCeph { arguments["form"] = Invocation.current.program.rawValue }
        let reply: CephReport = try await report("tell", arguments)
        return output.text(reply, as: XMLNames("report"))
    }

    private func set(_ option: String, to value: String, for name: String) async throws(CommandError) {
        // Monitors share their settings.
        let target = name.hasPrefix("mon.") ? "mon" : name
        let message = try await sendChange("config set", ["who": target, "name": option, "value": value])
        output.printMessage(
            message.isEmpty ? "\(option) = '\(value)' for \(target), until `config rm \(target) \(option)`" : message)
    }

    /// The name of a daemon, given either that name or the path of its admin socket in Ceph.
    package static func daemon(_ who: String) -> String {
        guard who.contains("/") || who.hasSuffix(".asok") else { return who }
        let file = who.split(separator: "/").last.map(String.init) ?? who
        let name = file.hasSuffix(".asok") ? String(file.dropLast(5)) : file
        return name.firstIndex(of: "-").map { String(name[name.index(after: $0)...]) } ?? name
    }

    /// Parses options as on a daemon's command line: `--osd-max-backfills 1 --osd_max_scrubs=2`, in one argument or
    /// several.
    package static func options(_ words: ArraySlice<String>) throws(CommandError) -> [(name: String, value: String)] {
        var found: [(name: String, value: String)] = []
        var rest = words.flatMap { $0.split(whereSeparator: \.isWhitespace).map(String.init) }[...]
        while let argument = rest.popFirst() {
            guard argument.hasPrefix("--") else {
                throw CommandError(errno: EINVAL, "'\(argument)' is not an option: give --OPTION VALUE", isUsage: true)
            }
            let parts = argument.dropFirst(2).split(separator: "=", maxSplits: 1).map(String.init)
            guard let name = parts.first, let value = parts.count == 2 ? parts[1] : rest.popFirst() else {
                throw CommandError(errno: EINVAL, "the value of \(argument) is missing", isUsage: true)
            }
            found.append((name, value))
        }
        guard !found.isEmpty else {
            throw CommandError(errno: EINVAL, "no option is given: injectargs takes '--OPTION VALUE'", isUsage: true)
        }
        return found
    }
}
