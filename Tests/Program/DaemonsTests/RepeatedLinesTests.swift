import Daemons
import Testing

/// A persistent problem does not flood the log.
@Suite struct RepeatedLinesTests {
    @Test func repeatedLineIsLoggedOncePerMinute() {
        var lines = RepeatedLines()
        #expect(lines.filter("refused 127.0.0.1:50001: of another cluster", at: 100) != nil)
        for second in 101...159 {
            #expect(lines.filter("refused 127.0.0.1:\(50_000 + second): of another cluster", at: UInt64(second)) == nil)
        }
        #expect(lines.filter("refused 127.0.0.1:50001: its version is 7", at: 120) != nil)
        #expect(
            lines.filter("refused 127.0.0.1:9: of another cluster", at: 160)
                == "refused 127.0.0.1:9: of another cluster (59 times more since the last such line)")
        #expect(lines.filter("refused 127.0.0.1:9: of another cluster", at: 161) == nil)
    }

    @Test func distinctLinesAreNeverSuppressed() {
        var lines = RepeatedLines()
        for epoch in 0..<RepeatedLines.limit * 2 {
            #expect(lines.filter("osd.1 is up in epoch \(epoch)", at: 5) != nil)
        }
    }
}
