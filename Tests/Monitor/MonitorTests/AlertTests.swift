import Glibc
import Monitor
import Testing
import Wire

/// What people are told, and by which monitor.
@Suite struct AlertTests {
    private static let url = Bytes("http://127.0.0.1:9/hidden")
    private static let flag = "A flag restricts what the cluster does by itself."

    /// Monitors whose first message has been delivered.
    private func network(_ names: [String] = ["a"], _ options: [String: String] = [:]) throws -> MonitorNetwork {
        let network = try MonitorNetwork(names)
        try network.command("config set", ["who": "global", "name": "cluster_name", "value": "lab"])
        try network.command("webhook set", options.merging(["type": "ntfy"]) { $1 }, input: Self.url)
        try #require(network.messages(in: 8) == ["Nacre lab: All is well."])
        return network
    }

    private func titles(_ messages: [String]) -> [String] {
        messages.map { String($0.prefix { $0 != "\n" }.dropFirst(11)) }
    }

    @Test func faultIsToldWhenItBeginsWorsensAndEnds() throws {
        let network = try network()
        try network.command("osd set", ["key": "noout"])
        #expect(
            try network.message(in: 20)
                == "Nacre lab: \(Self.flag)\nnoout flag(s) set.\n`nacre osd unset noout` clears the flag.")
        try network.command("osd set", ["key": "noscrub"])
        #expect(titles(network.messages(in: 600)) == ["Worse: \(Self.flag)"])
        for flag in ["noout", "noscrub"] { try network.command("osd unset", ["key": flag]) }
        let end = try network.message(in: 600)
        #expect(end.hasPrefix("Nacre lab: Resolved: \(Self.flag)") && end.hasSuffix("\nAll is well."))
    }

    @Test func dayOfFlappingSendsAtMostFiveMessages() throws {
        let network = try network()
        var messages: [String] = []
        for round in 0..<96 {
            // Gaps grow, so that the damping of one never covers the next.
            let seconds = UInt64(round == 0 ? 100 : round == 1 ? 3000 : 780)
            try network.command("osd set", ["key": "pause"])
            messages += network.messages(in: 100)
            try network.command("osd unset", ["key": "pause"])
            messages += network.messages(in: seconds)
            if round == 40 {
                network.kill("a")
                try network.start("a")
            }
        }
        #expect(titles(messages).map { $0.prefix(6) } == ["Reques", "Resolv", "Again:", "Resolv", "Again:"])
    }

    @Test func newLeaderNeitherRepeatsNorInventsNews() throws {
        let network = try network(["a", "b", "c"]), leader = try #require(network.leader)
        try network.command("osd set", ["key": "noout"])
        #expect(network.messages(in: 30).count == 1)
        network.kill(leader)
        #expect(titles(network.messages(in: 200)) == ["One more failed monitor stops the cluster."])
        try network.start(leader)
        let end = try network.message(in: 200)
        #expect(end.contains("Resolved: One more failed monitor") && end.contains("Still open: \(Self.flag)"))
    }

    @Test func flappingQuorumIsDamped() throws {
        let network = try network(["a", "b", "c"])
        network.kill("c")
        #expect(network.messages(in: 60).count == 1)
        var messages: [String] = []
        for _ in 0..<20 {
            network.kill("b")
            messages += network.messages(in: 60)
            try network.start("b")
            messages += network.messages(in: 120)
        }
        let lost = "mon.a has lost the quorum"
        #expect(titles(messages) == [lost, "The monitors have a quorum again.", lost])
    }

    @Test func receiversGetWhatTheirSeverityAllows() throws {
        let network = try network(["a"], ["name": "pager", "severity": "outage"])
        try network.command("webhook set", ["type": "ntfy"], input: Self.url)
        try network.command("webhook set", ["name": "program", "severity": "outage"], input: Self.url)
        #expect(network.messages(in: 8).count == 2)
        func calls(after flag: String) throws -> [String] {
            try network.command("osd set", ["key": flag])
            network.run(30_000)
            defer { network.webhookCalls = [] }
            return network.webhookCalls.map {
                "\($0.receiver) \($0.headers.first { $0.hasPrefix("X-P") }?.suffix(1) ?? "")"
            }.sorted()
        }
        #expect(try calls(after: "noout") == ["default 3"])
        #expect(try calls(after: "pause") == ["default 5", "pager 5", "program "])
        try network.command("webhook rm")
        #expect(network.hosts["a"]?.monitor?.records.webhooks.map(\.label) == ["pager", "program"])
        #expect(try network.command("webhook rm").message.hasSuffix("give one of pager, program"))
    }

    @Test func heartbeatStopsWithTheQuorumAndTakesNoEpochs() throws {
        let network = try MonitorNetwork(["a", "b", "c"])
        try network.command("webhook set", ["name": "beat", "type": "heartbeat"], input: Self.url)
        #expect(network.messages(in: 130).count == 5)
        let stored = network.hosts["a"]?.monitor?.records.webhooks
        #expect(network.messages(in: 600) == Array(repeating: "", count: 20))
        #expect(network.hosts["a"]?.monitor?.records.webhooks == stored)
        for name in network.hosts.keys.filter({ $0 != network.leader }) { network.kill(name) }
        #expect(network.messages(in: 600).count <= 1)
    }

    @Test(arguments: ["ntfy", "json"]) func retryAfterHoldsAcrossARestart(type: String) throws {
        let network = try MonitorNetwork(["a"])
        network.webhookFailure = WebhookFailure(status: 429, head: ["retry-after: 600"], now: 0)
        try network.command("webhook set", ["type": type], input: Self.url)
        #expect(network.messages(in: 100).count == 1)
        #expect(String(try network.command("health").output).contains("WEBHOOK_FAILING"))
        network.webhookFailure = nil
        network.kill("a")
        try network.start("a")
        #expect(network.messages(in: 495).isEmpty)
        #expect(network.messages(in: 100).count == 1)
        #expect(!String(try network.command("health").output).contains("WEBHOOK_FAILING"))
    }

    @Test(
        arguments: [
            (["retry-after: 120"], 120), (["retry-after:0.3"], 1), (["retry-after: soon"], nil),
            (["retry-after: -1"], nil),
            (["retry-after: thu, 01 jan 1970 00:02:00 gmt"], 110),
            (["date: thu, 01 jan 1970 00:01:00 gmt", "retry-after: thu, 01 jan 1970 00:02:00 gmt"], 60),
        ] as [([String], UInt64?)])
    func retryAfterHasSecondsOrADate(head: [String], seconds: UInt64?) {
        #expect(WebhookFailure(status: 503, head: head, now: 10)?.retrySeconds == seconds)
    }

    @Test(arguments: [
        ("smtp://a", ["to": "x"]), ("smtp://a", ["to": "a@b\r\nBcc: c@d"]), ("smtp://a", ["type": "slack"]),
        ("http://a", ["to": "a@b"]), ("http://a", ["type": "email"]), ("http://a", ["severity": "high"]),
        ("http://a", ["type": "heartbeat", "severity": "outage"]), ("http://a", ["name": "http://a/hidden"]),
    ])
    func badReceiverIsRefused(url: String, options: [String: String]) throws {
        let world = try World(), reply = try world.run("webhook set", options, input: Bytes(url))
        #expect(reply.errno == EINVAL && !reply.message.contains("hidden") && world.core.records.webhooks.isEmpty)
    }
}

/// The damping of alerts, with made-up problems.
@Suite struct AlertTrackerTests {
    private struct Receiver {
        var (tracker, told, now) = (AlertTracker(), [AlertState](), UInt64(1_000_000))

        /// The kinds of the alerts in this time. The tracker is asked every five seconds, as often as health changes.
        mutating func watch(
            _ effect: HealthProblem.Effect?, _ subjects: [String] = ["osd.1"], id: String = "a", for seconds: UInt64
        ) -> [Alert.Kind] {
            let problems = effect.map {
                [
                    HealthProblem(
                        id: id, effect: $0, summary: "", cause: "", remedy: "", subjects: subjects, checks: ["A"])
                ]
            }
            return (0..<seconds / 5).flatMap { _ in
                now += 5
                let alerts = tracker.alerts(for: problems ?? [], after: told, now: now, wall: now)
                told = told.updated(by: alerts, at: now)
                return alerts.map(\.kind)
            }
        }
    }

    @Test func lastingFaultIsRepeatedDaily() {
        var receiver = Receiver()
        #expect(receiver.watch(.redundancyReduced, for: 200_000) == [.began, .reminder, .reminder])
        #expect(receiver.watch(.clientsStopped, for: 600) == [.worsened])
        #expect(receiver.watch(.redundancyReduced, for: 600) == [.improved])
        #expect(receiver.watch(nil, for: 200_000) == [.ended])
        #expect(receiver.told.isEmpty)
    }

    @Test func dampingHidesNoWorseFault() {
        var receiver = Receiver()
        for _ in 0..<5 { _ = receiver.watch(.redundancyReduced, for: 100) + receiver.watch(nil, for: 100) }
        #expect(receiver.watch(.redundancyReduced, ["osd.1", "osd.2"], for: 70) == [.worsened])
        for _ in 0..<5 { _ = receiver.watch(nil, for: 100) + receiver.watch(.redundancyReduced, for: 100) }
        #expect(receiver.watch(.clientsStopped, for: 100) == [.worsened])
        #expect(receiver.watch(nil, for: 100).isEmpty)
        #expect(receiver.watch(.clientsStopped, for: 7200) == [.lasts])
    }

    @Test func symptomThatOutlastsItsFaultIsNoNews() {
        var receiver = Receiver()
        #expect(receiver.watch(.clientsStopped, for: 100) == [.began])
        #expect(receiver.watch(.clientsStopped, [], id: "b", for: 30) + receiver.watch(nil, for: 100) == [.ended])
    }

    @Test func problemThatAnotherExplainsHasNotEnded() {
        var receiver = Receiver()
        #expect(receiver.watch(.advice, for: 100) + receiver.watch(.advice, id: "b", for: 600) == [.began, .began])
        #expect(receiver.watch(nil, for: 100) == [.ended, .ended])
    }

    /// Each round of the fault may begin mildly, stop clients, and end with a recovery.
    @Test(arguments: 1...60 as ClosedRange<UInt64>) func anyFlappingSendsAtMostFiveMessagesADay(seed: UInt64) {
        var (receiver, kinds, state) = (Receiver(), [Alert.Kind](), seed)
        func number(below limit: UInt64) -> UInt64 {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return (state >> 33) % limit
        }
        let end = receiver.now + 86000, longestGap = 60 << number(below: 9) as UInt64
        let steps = [number(below: 2) * 30, number(below: 2) * 100, 100]
        while receiver.now < end {
            for (effect, seconds) in zip(
                [.redundancyReduced, .clientsStopped, .redundancyReduced] as [HealthProblem.Effect], steps)
            {
                kinds += receiver.watch(effect, for: seconds)
            }
            kinds += receiver.watch(nil, for: min(number(below: longestGap) + 5, end - min(end, receiver.now)))
        }
        #expect((1...5).contains(kinds.count), "seed \(seed): \(kinds)")
    }
}
