import CommandSupport
import Glibc
import Testing
import Viewers

@Suite struct SharedReadsTests {
    private let long = Duration.seconds(600)

    /// Starts a read that lasts until the returned closure is called.
    private func hang(_ reads: SharedReads, _ subject: String) async -> (Reading<Int>, end: () -> Void) {
        let (stream, sink) = AsyncStream.makeStream(of: Int.self)
        return (await reads.read(subject, timeout: .zero) { await stream.reduce(0, +) }, sink.finish)
    }

    @Test func hangingReadIsSharedAndShowsThePreviousValue() async throws {
        let reads = SharedReads()
        #expect(try await reads.read("a", timeout: long) { 1 }.get() == 1)
        #expect(try await reads.read("a", timeout: long) { 2 }.get() == 2)
        let (late, end) = await hang(reads, "a")
        defer { end() }
        #expect(late.value == 2 && late.failure?.errno == ETIMEDOUT)
        #expect(await reads.read("a", timeout: .milliseconds(20)) { 3 }.value == 2)
        #expect(try await reads.read("b", timeout: long) { 4 }.get() == 4)
    }

    @Test func noReadStartsBeyondTheLimit() async {
        let reads = SharedReads(limit: 1), (_, end) = await hang(reads, "a")
        defer { end() }
        #expect(await reads.read("b", timeout: long) { 1 }.value == nil)
    }

    @Test func unknownPartIsNotAnEmptyList() {
        let failed = Reading<[Int]>(failure: CommandError(errno: EIO, "no answer"))
        let partial = Reading(joining: [Reading([1]), failed, failed])
        #expect(partial.value == [1] && partial.unknown == "no answer, and 1 more")
        #expect(Reading(joining: [Reading([]), failed]).value == nil && Reading<[Int]>(joining: []).value == [])
    }
}
