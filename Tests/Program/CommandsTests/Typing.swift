import ArgumentParser
import MonitorCommands
import Commands
import Testing

/// The files that a line names for a command, and the line without them.
private func files(_ line: String) -> (files: CommandFiles, line: String) {
    var (paths, words, rest) = ([String: String](), [String](), line.split(separator: " ").map(String.init)[...])
    while let word = rest.popFirst() {
        if ["-i", "-o"].contains(word) { paths[word] = rest.popFirst() } else { words.append(word) }
    }
    return (CommandFiles(input: paths["-i"], output: paths["-o"]), words.joined(separator: " "))
}

/// The command that a line names, with what follows its words.
func typed(_ line: String) throws -> any ClusterCommand {
    let known = ClusterCommands.all.filter { (line + " ").hasPrefix($0.entry.words + " ") }
    let command = try #require(known.max { $0.entry.words.count < $1.entry.words.count }, "\(line)")
    let words = line.dropFirst(command.entry.words.count).split(separator: " ").map(String.init)
    return try command.parse(words)
}

extension Administration {
    /// Does what a line says that somebody types.
    func type(_ line: String) async throws {
        let (files, line) = files(line)
        try await run(typed(line), files: files)
    }
}
