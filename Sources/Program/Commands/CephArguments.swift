import CommandSupport
import Glibc
import MonitorCommands

/// The global options that `ceph` accepts in addition to a command.
package enum CephArguments {
    /// Options that control how much the program itself prints, or how it waits.
    private static let ignoredFlags: Set<String> = ["--verbose", "--concise", "--block"]

    /// Returns the arguments without these options. `--admin-daemon SOCKET` becomes the command `daemon`.
    package static func normal(_ typed: [String]) -> [String] {
        var (arguments, rest) = ([String](), typed[...])
        var socket: String?
        while let argument = rest.popFirst() {
            if argument == "--" { return arguments + [argument] + rest }
            if ignoredFlags.contains(argument) { continue }
            let parts = argument.split(separator: "=", maxSplits: 1).map(String.init)
            switch parts.first {
            case "--admin-daemon": socket = parts.count == 2 ? parts[1] : rest.popFirst()
            case "--period" where parts.count == 2: break
            case "--period": rest = rest.dropFirst()
            default: arguments.append(argument)
            }
        }
        return socket.map { ["daemon", $0] + arguments } ?? arguments
    }

    /// Turns the named arguments of a command on pools, as in `osd pool get --pool rbd --var size`, into positional ones.
    /// The command's words must come first, perhaps after `ceph`.
    package static func convertToPositional(_ ordered: [String]) -> [String] {
        let program = ordered.prefix(ordered.first == "ceph" ? 1 : 0)
        let rest = Array(ordered.dropFirst(program.count))
        return rest.starts(with: ["osd", "pool"]) ? program + CephSignature.convertOptionsToPositional(rest) : ordered
    }

    /// Options that select the cluster, the identity and the output format.
    private static let options: Set<String> = [
        "-m", "--mon-host", "--mon_host", "-c", "--conf", "--cluster", "-n", "--name", "--id", "--user", "-k",
        "--keyring",
        "-K", "--keyfile", "--key", "-f", "--format", "--connect-timeout",
    ]

    /// True if no command was typed. Each line of standard input is then a command.
    package static func hasNoCommand(_ typed: [String]) -> Bool {
        var rest = typed[...]
        while let argument = rest.popFirst() {
            guard options.contains(String(argument.prefix { $0 != "=" })) else { return false }
            if !argument.contains("=") { rest = rest.dropFirst() }
        }
        return true
    }

    /// Splits a line into words like a shell: quotes keep blanks together. Throws when a quote is not closed.
    package static func split(_ line: String) throws(CommandError) -> [String] {
        var (arguments, argument, quote, isWord) = ([String](), "", Character?.none, false)
        for character in line {
            if let open = quote {
                if character == open { quote = nil } else { argument.append(character) }
            } else if character == "\"" || character == "'" {
                (quote, isWord) = (character, true)
            } else if character.isWhitespace {
                if isWord { arguments.append(argument) }
                (argument, isWord) = ("", false)
            } else {
                argument.append(character)
                isWord = true
            }
        }
        guard quote == nil else {
            throw CommandError(errno: EINVAL, "a closing quote is missing: \(line)", isUsage: true)
        }
        return isWord ? arguments + [argument] : arguments
    }
}
