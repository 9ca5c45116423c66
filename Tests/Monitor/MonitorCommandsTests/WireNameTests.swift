import ArgumentParser
import Foundation
import MonitorCommands
import Protocol
import Testing
import Wire

/// Monitors and clients of other releases rely on the words and argument names of commands. The files in `Fixtures` pin
/// them. A new command or argument adds to a file; nothing else may change there.
@Suite struct WireNameTests {
    private let commands = ClusterCommands.all + ClusterCommands.ofPeers

    /// Command lines whose arguments are not sent one by one.
    private static let specialLines = [
        "osd df": ["tree", "plain class ssd", "tree name a"],
        "osd pool create": [
            "p 8 8 replicated r", "p erasure e r", "p --pg-num 8 --rule r",
            "p --size 1 --min-size 2 --application 3 --autoscale-mode 4 --bulk --yes-i-really-mean-it",
            "p --pg-num-min 1 --pg-num-max 2 --target-size-bytes 3 --target-size-ratio 4",
        ],
        "osd pool get": ["noautoscale"], "osd pool set": ["noautoscale"],
    ]

    @Test func commandsSendPinnedArguments() throws {
        var lines: [String] = []
        for command in commands {
            let entry = command.entry, syntax = try Syntax(of: command)
            let special = Self.specialLines[entry.words, default: []].map { $0.split(separator: " ").map(String.init) }
            for typed in syntax.samples + special {
                let sent = (try? command.parse(typed).arguments)?.map { "\($0)=\($1.debugDescription)" }.sorted()
                let result = sent.map { [entry.wireCommand] + $0 } ?? ["refused"]
                lines.append(([entry.words] + typed + ["->"] + result).joined(separator: " "))
            }
        }
        try expect(lines, match: "sent.txt")
    }

    /// A monitor must read all arguments that `nacre` and other programs send. `received.txt` has the requests that are
    /// not typed commands, and the arguments that only programs add.
    @Test(arguments: ["sent.txt", "received.txt"]) func monitorDecodesEveryPinnedArgument(in name: String) throws {
        for line in try pinnedLines(name) {
            let sent = String(line.split(separator: " -> ").last ?? "")
            let pairs = sent.matches(of: #/ (caps \d+|[\w-]+)="([^"]*)"/#)
            let words = sent[..<(pairs.first?.range.lowerBound ?? sent.endIndex)].split(separator: " ").map(String.init)
            let arguments = Dictionary(
                uniqueKeysWithValues: pairs.map { (String($0.1), $0.2.replacing("\\n", with: "\n")) })
            let request = CommandRequest(number: 1, words: words, arguments: arguments.mapValues { String($0) })
            let handler: any CommandHandler.Type
            switch CommandTable.find(words) {
            case .read(let query): handler = query
            case .change(let change): handler = change
            case .metadataServer: continue
            case nil:
                #expect(sent == "refused", "no monitor answers: \(line)")
                continue
            }
            // Decoded capabilities are not encoded again.
            let expected = request.arguments.filter { !$0.key.hasPrefix("caps ") && !$0.value.isEmpty }
            #expect(try handler.init(request).encodedProperties().filter { !$0.value.isEmpty } == expected, "\(line)")
        }
    }

    @Test(arguments: [
        (["osd", "out"], [:], "ids"), (["osd", "pool", "get-quota"], ["pool": ""], "pool"),
        (["auth", "export"], ["entity": ""], "entity"),
    ]) func missingOrEmptyArgumentIsRefused(words: [String], arguments: [String: String], name: String) throws {
        let command = try #require(commands.first { $0.entry.words == words.joined(separator: " ") })
        let request = CommandRequest(number: 1, words: words, arguments: arguments)
        let failure = #expect(throws: CommandFailure.self) { try command.init(request) }
        #expect(failure?.missingArgument == name)
    }

    /// The tool `ceph` sends the names that a monitor has described to it, perhaps to another monitor.
    @Test func cephGetsPinnedSignatures() throws {
        let all = try JSONSerialization.jsonObject(with: Data(CephSignature.descriptions.array))
        let lines = try #require(all as? [String: [String: Any]]).values.map { command in
            let parts = (command["sig"] as? [Any] ?? []).map { part in
                guard let fields = part as? [String: Any] else { return "\(part)" }
                let marks = (fields["n"] == nil ? "" : "...") + (fields["req"] == nil ? "" : "?")
                return "\(fields["name"] ?? ""):\(fields["type"] ?? "")\(marks)"
            }
            return parts.joined(separator: " ") + " (\(command["perm"] ?? ""))"
        }
        try expect(lines, match: "ceph-signatures.txt")
    }

    private func pinnedLines(_ name: String) throws -> [String] {
        let file = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Fixtures/\(name)")
        return try String(contentsOf: file, encoding: .utf8).split(separator: "\n").map(String.init)
    }

    private func expect(_ lines: [String], match name: String) throws {
        let pinned = Set(try pinnedLines(name))
        for line in pinned.subtracting(lines).sorted() { Issue.record("\(name) has, and the code lacks: \(line)") }
        for line in Set(lines).subtracting(pinned).sorted() { Issue.record("\(name) lacks: \(line)") }
    }
}

/// The arguments that a command takes on the command line, as the parser describes them.
private struct Syntax: Decodable {
    struct Parameter: Decodable {
        struct Name: Decodable { let name: String }

        let kind: String
        let isOptional: Bool
        let isRepeating: Bool
        let preferredName: Name?
        let allValues: [String]?

        /// A number fits every type but an enumeration, and shows which argument has gone where.
        func words(at position: Int) -> [String] {
            let option = preferredName.map { ["--\($0.name)"] } ?? []
            if kind == "flag" { return option }
            return option + (allValues ?? ["\(position)", "\(position)0"]).prefix(isRepeating ? 2 : 1)
        }
    }

    let arguments: [Parameter]

    init(of command: any ClusterCommand.Type) throws {
        struct Dump: Decodable { let command: Syntax }
        let all = try JSONDecoder().decode(Dump.self, from: Data(command._dumpHelp().utf8)).command.arguments
        arguments = all.filter { $0.preferredName?.name != "help" }
    }

    /// Command lines: with the required arguments, with all positional ones, and with each option in addition.
    var samples: [[String]] {
        let numbered = arguments.enumerated().map { (parameter: $1, words: $1.words(at: $0 + 1)) }
        let required = numbered.filter { !$0.parameter.isOptional }.flatMap(\.words)
        let positional = numbered.filter { $0.parameter.kind == "positional" }.flatMap(\.words)
        return [required, positional]
            + numbered.filter { $0.parameter.kind != "positional" }.map { positional + $0.words }
    }
}
