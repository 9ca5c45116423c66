import Foundation
import Testing

/// Runs the files in `Transcripts`, which show peering message by message.
///
/// A line that begins with `> ` is a command of `TranscriptRunner`. The indented lines after it are its expected
/// output, and all other lines are comments. With `NACRE_WRITE_TRANSCRIPTS=1`, the test rewrites the output in the
/// files. Review the difference like a change to the protocol.
@Suite struct PeeringTranscriptTests {
    private static let folder = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path + "/Transcripts"
    private static let names = ((try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []).filter {
        $0.hasSuffix(".txt")
    }.sorted()

    @Test func transcriptsAreFound() { #expect(!Self.names.isEmpty) }

    @Test(arguments: names) func peeringMatchesTranscript(name: String) throws {
        let path = "\(Self.folder)/\(name)"
        let expected = try String(contentsOfFile: path, encoding: .utf8).components(separatedBy: "\n")
        let runner = TranscriptRunner()
        var actual: [String] = []
        for line in expected where !line.hasPrefix("  ") {
            actual.append(line)
            if line.hasPrefix("> ") { actual += try runner.run(line.dropFirst(2)).map { "  " + $0 } }
        }
        if ProcessInfo.processInfo.environment["NACRE_WRITE_TRANSCRIPTS"] == "1" {
            return try actual.joined(separator: "\n").write(toFile: path, atomically: true, encoding: .utf8)
        }
        let equal = zip(actual, expected).prefix { $0 == $1 }.count
        #expect(actual.dropFirst(equal).first == expected.dropFirst(equal).first, "\(name), line \(equal + 1)")
    }
}
