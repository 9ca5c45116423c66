import Authentication
import Dashboard
import DashboardServer
import JSONTree
import RBD
import Testing
import Wire

@Suite struct ChangeTests {
    private func parse(_ path: String, body: String) throws -> (Change, Arguments) {
        let change = try #require(Change.all.first { $0.path == path })
        return (
            change, try Arguments(of: WebRequest(method: "POST", target: "/", body: Bytes(body)), change.parameters)
        )
    }

    private func parse(_ path: String, _ fields: [String: String]) throws -> (Change, Arguments) {
        try parse(path, body: String(JSONValue.object(fields.mapValues { .text($0) }).bytes))
    }

    private func command(_ path: String, _ fields: [String: String]) throws -> String {
        let (change, arguments) = try parse(path, fields)
        return change.commandLine(arguments)
    }

    @Test func missingOptionsAreLeftOut() throws {
        #expect(try command("schedule/snapshot/remove", ["pool": "a"]) == "nacre rbd snap schedule rm --pool=a")
        #expect(
            try command("schedule/snapshot/remove", ["pool": "a/b", "image": "-c"])
                == "nacre rbd snap schedule rm --pool=a --namespace=b --image=-c")
    }

    @Test func valueStaysOneWord() throws {
        let (change, arguments) = try parse("image/create", ["image": "a/it's {size} --x", "size": "1G"])
        #expect(change.words(arguments) == ["rbd", "create", "a/it's {size} --x", "--size=1G"])
        #expect(change.commandLine(arguments) == #"nacre rbd create 'a/it'\''s {size} --x' --size=1G"#)
    }

    @Test func noValueBecomesAnOption() {
        var accepted = 0
        for change in Change.all {
            for parameter in change.parameters {
                for value in ["-Z", "-Z/x"] {
                    let request = WebRequest(method: "GET", target: "/?\(parameter.name)=\(value)")
                    guard let arguments = try? Arguments(of: request, [parameter]) else { continue }
                    accepted += 1
                    #expect(!change.words(arguments).contains { $0.hasPrefix("-Z") }, "\(change.path)")
                }
            }
        }
        #expect(accepted > 0)
    }

    @Test(arguments: ["/srv", ".", "..", "a/b", "a/\u{301}", "\u{600}/a", "s3://bucket", "", "a\n", "a\0"])
    func targetIsOnlyAName(target: String) throws {
        _ = try parse("backup/restore", ["image": "a/b", "target": "büro"])
        #expect(throws: WebError.self) { try parse("backup/restore", ["image": "a/b", "target": target]) }
    }

    @Test(arguments: [
        "", "[]", "{}", #"{"id":"1"}"#, #"{"id":-1}"#, #"{"id":1.5}"#, #"{"id":null}"#, #"{"id":true}"#,
        #"{"id":1,"id":2}"#, #"{"id":1,"force":true}"#, #"{"id":1e400}"#, #"{"\ud800":1}"#, #"{"\q":1}"#, "{\"\n\":1}",
    ])
    func badBodyIsRefused(body: String) {
        #expect(#expect(throws: WebError.self) { try parse("osd/out", body: body) }?.status == 400)
    }

    @Test func confirmationComparesBytes() throws {
        func confirm(_ name: String) throws {
            let (change, arguments) = try parse("image/trash", ["image": "a/b/\u{e9}", "confirm": name])
            try change.requireConfirmation(arguments)
        }
        try confirm("\u{e9}")
        for name in ["", "e\u{301}", "b"] { #expect(throws: WebError.self) { try confirm(name) } }
    }

    @Test(arguments: [
        ("base/x", "vms/team/y", true), ("vms/team/x", "vms/team/y", true), ("vms/x", "vms/team/y", false),
        ("base/x", "base/y", false), ("base/x", "vms/y", false), ("other/x", "vms/team/y", false),
    ])
    func cloneNeedsBothPlaces(source: String, destination: String, isAllowed: Bool) throws {
        let key = Keyring.Entry(
            name: .administrator, secret: nil,
            capabilities: ["osd": "profile rbd-read-only pool=base, profile rbd pool=vms namespace=team"])
        let (change, arguments) = try parse(
            "snapshot/clone", ["image": source, "snapshot": "s", "destination": destination])
        #expect(((try? change.requireRights(of: key, arguments)) != nil) == isAllowed)
        #expect((change.place(arguments) != nil) == (source.dropLast() == destination.dropLast()))
    }
}
