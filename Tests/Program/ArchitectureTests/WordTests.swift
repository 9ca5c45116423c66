import Glibc
import Testing

/// The code uses the words of its field.
@Suite struct WordTests {
    /// Words that must not occur, not even within a name, each with what to use instead.
    private static let banned = [
        "accus": "failure report", "colleague": "peer monitor", "dispensable": "optional", "door": "listener or server",
        "estrangement": "partition", "examination": "comparison", "gatekeeper": "authenticator", "outlet": "writer",
        "inadmissible": "denied", "namesake": "duplicate name",
        "objection": "denial or error", "patience": "timeout", "pledge": "lease", "primer": "bootstrap state",
        "reluctant": "reduced primary affinity", "standstill": "stall", "superfluous": "expired or unneeded",
        "unvouched": "damaged", "whoever": "the client, or the caller",
    ]

    /// With `strstr`, because searching all sources as strings takes seconds in a debug build.
    private func bannedWords(in text: String) -> [String] {
        let lower = text.lowercased().utf8CString
        return lower.withUnsafeBufferPointer { lower in
            Self.banned.keys.filter { word in lower.baseAddress.map { strstr($0, word) != nil } ?? false }
        }
    }

    @Test func bannedWordIsFoundWithinAName() {
        #expect(bannedWords(in: "let x = CephDoor()") == ["door"] && bannedWords(in: "CephListener").isEmpty)
    }

    @Test func swiftCodeHasNoBannedWord() throws {
        for file in try SourceTree.shared.get().files where !file.path.hasSuffix("/WordTests.swift") {
            for word in bannedWords(in: file.lines.joined(separator: "\n")) {
                Issue.record("\(file.path) has '\(word)': use \(Self.banned[word] ?? "")")
            }
        }
    }
}
