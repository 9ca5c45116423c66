import Monitor
import Testing

@Suite struct CrashReportTests {
    private let text = """
        nacre has crashed
        daemon osd.3
        host pearl
        time 1798670887
        process 28572
        signal SIGILL
        frame nacre+0x27cbbdb
        frame libc.so.6+0x891f4
        end of the crash report

        """

    @Test func reportHasCephsFields() throws {
        let report = try #require(CrashReport(text: text))
        #expect(report.crashId.hasPrefix("2026-12-30T22:48:07.000000Z_") && report.entityName == "osd.3")
        #expect(report.backtrace == ["nacre+0x27cbbdb", "libc.so.6+0x891f4"])
    }

    @Test func incompleteReportIsRefused() {
        #expect(CrashReport(text: String(text.prefix(text.count - 30))) == nil)
        #expect(CrashReport(text: text.replacing("1798670887", with: "\(UInt64.max)")) == nil)
    }
}
