import NIOCore
import S3
import S3Gateway
import Testing

/// Stalled or slow clients hold little memory and do not block others.
@Suite struct MemoryTests {
    private let fixture: Fixture
    private let memory: MemoryBudget
    private let content = (0..<(9 << 20) / 7).flatMap { [UInt8](repeating: UInt8(truncatingIfNeeded: $0), count: 7) }

    init() async throws {
        memory = MemoryBudget(clients: 1 << 20, buffers: 4 << 20)
        fixture = try await Fixture().another(memory: memory)
        #expect(await fixture.ask("PUT", "/mails").status == 200)
    }

    @Test func transfersContinueWithSmallBuffers() async throws {
        #expect(await fixture.ask("PUT", "/mails/a", content, pieces: 1 << 20).status == 200)
        var stalled: [any ContentSource] = []
        for _ in 0..<100 {
            guard case .stream(_, let source) = await fixture.ask("GET", "/mails/a").content else { continue }
            _ = try await source.next()
            stalled.append(source)
        }
        #expect(stalled.count == 100 && memory.used <= 3 << 20 && memory.buffer(upTo: 1 << 20).isSmall)
        for size in [content.count, 100_000] {
            let sent = Array(content.prefix(size))
            #expect(await fixture.ask("PUT", "/mails/b", sent, pieces: 50_000).status == 200)
            #expect(try await fixture.ask("GET", "/mails/b").bytes == sent)
        }
        let keys = String(repeating: "<Object><Key>\(String(repeating: "k", count: 100))</Key></Object>", count: 1000)
        #expect(await fixture.ask("POST", "/mails?delete", Array("<Delete>\(keys)</Delete>".utf8)).status == 200)
        withExtendedLifetime(stalled) {}
    }

    @Test func clientsAreAdmittedWhileThereIsMemory() {
        var leases = (0..<5).compactMap { _ in memory.admit(256 << 10) }
        #expect(leases.count == 4 && memory.isUnderPressure)
        leases.removeAll()
        #expect(memory.used == 0)
    }

    private func secondsUntilTimeout(in phase: ClientTimeout.Phase, bytesPerSecond rate: Int = 0) -> Int? {
        var timeout = ClientTimeout()
        return stride(from: 0, to: 3600, by: 2).first { second in
            let now = NIODeadline.uptimeNanoseconds(0) + .seconds(Int64(second))
            return timeout.hasTimedOut(in: phase, transferred: second * rate, isUnderPressure: false, at: now)
        }
    }

    @Test func clientTimesOutWhenSlowOrIdle() {
        #expect(secondsUntilTimeout(in: .transferring, bytesPerSecond: 300) == nil)
        #expect(secondsUntilTimeout(in: .transferring, bytesPerSecond: 200) == 62)
        #expect(secondsUntilTimeout(in: .working) == nil)
        #expect(secondsUntilTimeout(in: .idle, bytesPerSecond: 300) == 122)
        #expect(secondsUntilTimeout(in: .closing, bytesPerSecond: 300) == 6)
    }
}
