import CRUSH
import ClusterMap
import Monitor
import Testing
import Wire

/// What releases have stored or sent, and their samples in `tools/releases` do not have.
@Suite struct PinnedRecordTests {
    private func records(_ key: String, _ value: String) -> MonitorRecords {
        MonitorRecords([Bytes(key): Bytes(value)])
    }

    @Test func roomsArePinned() {
        #expect(records("stretch-survivor", "-3").survivingRoom == ItemID(-3))
        #expect(records("mon-host/a", "opal").host(ofMonitor: "a") == "opal")
    }

    @Test func slowOSDIsPinned() {
        let value = #"{"changed_at":2,"count":3,"demoted_at":1,"is_link":true,"is_replaced":false,"reason":"r"}"#
        #expect(records("osd-slow/4", value).hadSlowLink(OSDID(4)))
    }

    @Test func shardsPerDomainArePinned() {
        let records = records("pool/5/shards_per_domain", "2")
        #expect(records.option(MonitorRecords.shardsPerDomainOption, of: PoolID(5)) == "2")
    }

    @Test func usageOfAMonthIsPinned() {
        let history = UsageHistory(records("usage-month/0", "3600 1 2 3 4 5 6\n7200 7 8 9 10 11 12"))
        #expect(history.series(.month, now: 9000).samples.map(\.bytesUsed) == [1, 7])
    }

    @Test func webhookIsPinned() throws {
        let value = """
            {"delivery_time":1,"epoch":2,"failure":"f","failures":3,"findings":[{"code":"OSD_DOWN",\
            "severity":"HEALTH_WARN","summary":{"count":4,"message":"m"}}],"kind":"ntfy","url":"u"}
            """
        #expect(String(try #require(records("webhook", value).webhook).json()) == value)
        for kind in ["json", "slack", "discord", "teams"] { #expect(WebhookRecord.Kind(rawValue: kind) != nil) }
    }

    @Test func namedReceiverIsPinned() throws {
        let value = """
            {"alerts":[{"checks":["OSD_DOWN"],"effect":"redundancy_reduced","id":"i","messages":1,"quiet_seconds":2,\
            "subjects":["s"],"text":"t","time":3,"worst_effect":"data_lost"}],"envelope":{"from":"a","to":["b"]},\
            "epoch":4,"failures":0,"kind":"email","name":"pager","retry_time":5,"severity":"clients_stopped","url":"u"}
            """
        #expect(records("webhook/pager", value).webhooks.map { String($0.json()) } == [value])
        #expect(WebhookRecord.Kind(rawValue: "heartbeat") != nil)
    }

    @Test func daemonReportIsPinned() throws {
        let value = """
            {"failures":["a"],"faults":["b"],"invalid_rules":["c"],"is_leaving":true,"jobs":[{"failing_seconds":1,\
            "failure":"d","name":"e","running_seconds":2}],"kind":"s3","name":"f",\
            "wait":{"connection_error":"g","osd":3,"pgid":"1.0","reason":"h","seconds":4}}
            """
        #expect(String(try DaemonReport(json: Bytes(value)).json()) == value)
    }
}
