import Authentication
import CommandSupport
import Glibc
import Testing
import Wire

@Suite struct KeyChoiceTests {
    private static let key = "AQA+Cilrn5EVGRAAi1j0bFzRSpZl08OMHjh+rA=="

    /// Runs `body` with a temporary directory that contains `files`, which maps names to contents.
    private func directory(_ files: [String: String], mode: mode_t = 0o600, _ body: (String) throws -> Void) throws {
        var template = Array("/tmp/nacre-keys-XXXXXX".utf8CString)
        let path = try #require(mkdtemp(&template).map { String(cString: $0) })
        defer {
            for name in files.keys { unlink("\(path)/\(name)") }
            rmdir(path)
        }
        for (name, text) in files {
            let file = open("\(path)/\(name)", O_WRONLY | O_CREAT, mode)
            fchmod(file, mode)
            #expect(write(file, text, text.utf8.count) == text.utf8.count)
            close(file)
        }
        try body(path)
    }

    private func words(_ change: (inout KeySource.Arguments) -> Void) -> KeySource.Arguments {
        var words = KeySource.Arguments()
        change(&words)
        return words
    }

    @Test func keyringsAreFoundInDefaultLocations() throws {
        let files = [
            "nacre.client.admin.keyring": "[client.admin]\nkey = \(Self.key)\n",
            "far.keyring": "[client.x]\nkey = \(Self.key)\n",
        ]
        try directory(files) { path in
            #expect(KeySource(KeySource.Arguments(), directory: path).entry?.name == .administrator)
            #expect(KeySource(words { $0.id = "x" }, directory: path).problem?.contains("no key of client.x") == true)
            let far = KeySource(words { ($0.name, $0.cluster) = ("client.x", "far") }, directory: path)
            #expect(far.entry?.secret?.text == Self.key && far.warning == nil)
            let named = KeySource(words { ($0.id, $0.keyring) = ("x", "\(path)/far.keyring") }, directory: "/nowhere")
            #expect(named.entry != nil)
            // The environment supplies the values that the command line omits.
            let environment = words { ($0.id, $0.keyring) = ("y", "\(path)/far.keyring") }
            #expect(
                KeySource(words { $0.id = "x" }.or(environment), directory: "/nowhere").entry?.name.text == "client.x")
        }
    }

    @Test func missingKeyIsExplainedAndNotFatal() {
        #expect(KeySource(words { $0.keyring = "/nowhere/x" }).problem == "there is no file /nowhere/x")
        #expect(
            KeySource(.init(), directory: "/nowhere").problem?.hasPrefix("there is no key of client.admin in")
                == true)
        #expect(KeySource(words { $0.name = "admin" }).problem?.contains("'admin' is not an entity") == true)
        #expect(KeySource(words { $0.key = "x" }).problem == "--key has no key")
        #expect(KeySource(words { $0.key = Self.key }).entry?.secret?.text == Self.key)
    }

    /// A rejected key may have been replaced in its file since it was read.
    @Test func keyIsReloadedFromItsFile() throws {
        try directory(["r": "[client.admin]\nkey = \(Self.key)\n"]) { path in
            let choice = KeySource(words { $0.keyring = "\(path)/r" })
            let other = Self.key.replacing("rA==", with: "rQ==")
            let text = "[client.admin]\nkey = \(other)\n"
            let file = open("\(path)/r", O_WRONLY | O_TRUNC)
            #expect(write(file, text, text.utf8.count) == text.utf8.count)
            close(file)
            #expect(choice.entry?.secret?.text == Self.key && choice.again?()?.secret?.text == other)
        }
        #expect(KeySource(words { $0.key = Self.key }).again == nil)
    }

    @Test func worldReadableKeyFileCausesWarning() throws {
        try directory(["k": Self.key + "\n", "r": "[client.admin]\nkey = \(Self.key)"], mode: 0o644) { path in
            for choice in [
                KeySource(words { $0.keyfile = "\(path)/k" }), KeySource(words { $0.keyring = "\(path)/r" }),
            ] {
                #expect(choice.entry?.secret?.text == Self.key)
                #expect(choice.warning?.contains("chmod 600 \(path)/") == true)
            }
        }
    }
}
