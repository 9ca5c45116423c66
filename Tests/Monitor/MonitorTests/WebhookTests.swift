import Glibc
import Monitor
import Testing
import Wire

/// Which monitor calls a program's webhook, and when.
@Suite struct WebhookTests {
    private static let url = "http://127.0.0.1:9/hidden"

    /// Monitors whose first message has been delivered.
    private func network(_ names: [String] = ["a"]) throws -> MonitorNetwork {
        let network = try MonitorNetwork(names)
        try network.command("config set", ["who": "global", "name": "cluster_name", "value": "lab"])
        try network.command("webhook set", ["type": "json"], input: Bytes(Self.url))
        try #require(network.messages(in: 8) == ["Nacre lab: HEALTH_OK"])
        return network
    }

    @Test func onlyLastingChangesAreSent() throws {
        let network = try network()
        try network.command("osd set", ["key": "noout"])
        #expect(network.messages(in: 5).isEmpty)
        try network.command("osd unset", ["key": "noout"])
        #expect(network.messages(in: 30).isEmpty)
        try network.command("osd set", ["key": "noout"])
        #expect(try network.message(in: 17).hasPrefix("Nacre lab: HEALTH_WARN\nOSDMAP_FLAGS: noout flag(s) set"))
        for flag in ["noscrub", "nodown"] {
            try network.command("osd set", ["key": flag])
            #expect(network.messages(in: 290).isEmpty)
            #expect(try network.message(in: 20).contains(flag))
            try network.command("osd unset", ["key": flag])
            #expect(network.messages(in: 20).isEmpty)
        }
        try network.command("health mute", ["code": "OSDMAP_FLAGS"])
        #expect(network.messages(in: 60) == ["Nacre lab: HEALTH_OK\nMuted: OSDMAP_FLAGS"])
    }

    @Test func restartNeitherRepeatsNorLosesAMessage() throws {
        let network = try network()
        func restart() throws {
            network.kill("a")
            try network.start("a")
        }
        try network.command("osd set", ["key": "noout"])
        try restart()
        #expect(try network.message(in: 20).contains("OSDMAP_FLAGS"))
        try restart()
        #expect(network.messages(in: 80).isEmpty)
        try network.command("osd unset", ["key": "noout"])
        try restart()
        #expect(network.messages(in: 60).isEmpty)
        #expect(network.messages(in: 20) == ["Nacre lab: HEALTH_OK\nCleared: OSDMAP_FLAGS"])
    }

    @Test func failedCallsAreRepeatedWithGrowingPauses() throws {
        let network = try network()
        func isReported() throws -> Bool { String(try network.command("health").output).contains("WEBHOOK_FAILING") }
        network.webhookFailure = WebhookFailure("refused")
        try network.command("osd set", ["key": "noout"])
        let attempts = network.messages(in: 120)
        #expect(attempts.count == 6 && Set(attempts).count == 1)
        #expect(try isReported() && String(network.command("webhook status").output).contains("refused"))
        try network.command("osd unset", ["key": "noout"])
        network.webhookFailure = nil
        #expect(network.messages(in: 90) == attempts.prefix(1) + ["Nacre lab: HEALTH_OK\nCleared: OSDMAP_FLAGS"])
        #expect(try !isReported())
    }

    @Test(arguments: ["webhook rm", "webhook test"]) func resultOfAnEarlierCallIsDropped(command: String) throws {
        let network = try network()
        (network.webhookFailure, network.webhookDelay) = (WebhookFailure("late"), 10_000)
        try network.command("webhook test")
        #expect(network.messages(in: 2).count == 1)
        (network.webhookFailure, network.webhookDelay) = (nil, 10)
        try network.command(command)
        #expect(network.messages(in: 30).count == (command == "webhook rm" ? 0 : 1))
        #expect(network.hosts["a"]?.monitor?.records.webhook?.failure == nil)
    }

    @Test(arguments: ["a", "b", "c"]) func deadMonitorIsReportedOnce(name: String) throws {
        let network = try network(["a", "b", "c"])
        network.kill(name)
        #expect(try network.message(in: 45).contains("MON_DOWN"))
    }

    /// The former leader may be among the two monitors that are left.
    @Test(arguments: [true, false]) func oneMonitorReportsTheLostQuorum(leaderSurvives: Bool) throws {
        let names = ["a", "b", "c", "d", "e"], network = try network(names)
        let leader = try #require(names.first { network.hosts[$0]?.monitor?.leads == true })
        let dead = (names.filter { $0 != leader } + (leaderSurvives ? [] : [leader])).suffix(3)
        let reporter = try #require(names.first { !dead.contains($0) })
        dead.forEach(network.kill)
        #expect(try network.message(in: 40).hasPrefix("Nacre lab: mon.\(reporter) has lost the quorum\nno quorum"))
        try dead.forEach(network.start)
        #expect(network.messages(in: 30) == ["Nacre lab: mon.\(reporter) has a quorum again", "Nacre lab: HEALTH_OK"])
    }

    @Test func outageEndsAlsoIfItsReporterHasRestarted() throws {
        let names = ["a", "b", "c"], network = try network(names)
        names.dropLast().forEach(network.kill)
        #expect(try network.message(in: 30).contains("has lost the quorum"))
        network.kill("c")
        try names.forEach(network.start)
        #expect(network.messages(in: 40) == ["Nacre lab: HEALTH_OK"])
    }

    @Test(arguments: [
        ("slack", #"{"text":"```\nNacre &lt;!here&gt;&amp;: All is well.\n```"}"#),
        (
            "teams",
            #"{"type":"message","attachments":[{"contentType":"application/vnd.microsoft.card.adaptive","#
                + #""content":{"type":"AdaptiveCard","version":"1.2","body":[{"type":"RichTextBlock","#
                + #""inlines":[{"type":"TextRun","text":"Nacre <!here>&: All is well."}]}]}}]}"#
        ),
        ("discord", #"{"content":"```\nNacre <!here>&: All is well.\n```","allowed_mentions":{"parse":[]}}"#),
    ])
    func namesStayTextInChats(type: String, body: String) throws {
        let network = try network()
        try network.command("config set", ["who": "global", "name": "cluster_name", "value": "<!here>&"])
        try network.command("webhook set", ["type": type], input: Bytes(Self.url))
        #expect(network.messages(in: 2) == [body])
    }

    /// A `World` has no notifier, so it calls nothing.
    @Test(arguments: [
        ("https://ntfy.example.org/hidden\n", "ntfy"), ("https://hooks.slack.com/hidden", "slack"),
        ("https://Discord.com/hidden?wait=true", "discord"), ("http://me:hidden@[::1]:8080", "json"),
        ("smtp://me:hidden@a", nil), ("", nil),
        ("file:///hidden", nil), ("hidden", nil), ("http:///hidden", nil), ("http://a:65536/hidden", nil),
        ("http://a/hidden\nhttp://b", nil), ("http://ä/hidden", nil), ("http://a/hidden\0", nil),
    ])
    func urlIsCheckedAndNeverShown(url: String, kind: String?) throws {
        let world = try World(), reply = try world.run("webhook set", input: Bytes(url))
        #expect(reply.errno == (kind == nil ? EINVAL : 0) && world.core.records.webhook?.kind.rawValue == kind)
        let shown = try ["webhook status", "config dump", "config-key dump"].map { String(try world.run($0).output) }
        #expect(!(shown + world.core.records.log(.audit).map(\.text) + [reply.message]).joined().contains("hidden"))
    }
}

extension MonitorNetwork {
    private struct Event: Report {
        let event: String
        let text: String
    }

    /// Lets time pass, and takes the webhook's calls: the texts of those for programs, and the bodies of others.
    func messages(in seconds: UInt64) -> [String] {
        run(seconds * 1000)
        defer { webhookCalls = [] }
        return webhookCalls.map { call in
            let body = call.body ?? .empty
            return (try? Event(json: body))?.text ?? String(body)
        }
    }

    /// Requires exactly one call.
    func message(in seconds: UInt64) throws -> String {
        let all = messages(in: seconds)
        try #require(all.count == 1, "\(all)")
        return all[0]
    }
}
