import MonitorCommands
import Commands
import Testing

/// The list that the command line and the monitor's table are made of.
@Suite struct EntryTests {
    @Test func everyCommandStandsThereOnce() {
        let words = ClusterCommands.all.map { $0.entry.words }
        #expect(Set(words).count == words.count)
        #expect(words.contains("osd pool application enable") && words.contains("status"))
    }

    /// What monitors of earlier releases understand.
    @Test func otherWordsAskTheSame() throws {
        #expect(type(of: try typed("osd pool application enable p rbd")).entry.asked == "osd pool set")
        #expect(type(of: try typed("osd pause")).entry.asked == "osd set")
        #expect(try typed("osd df tree").arguments == ["output_method": "tree"])
        #expect(try typed("osd blocklist add client.1f 60").arguments == ["client": "client.1f", "expire": "60"])
    }
}
