import NBD
import NVMe
import Testing
import Wire

@Suite struct QueueTests {
    @Test(arguments: [false, true]) func dataArrivesInAnyPieces(hasDigests: Bool) {
        let host = TestHost(hasDigests: hasDigests), io = host.io
        let (first, second) = (filled(100, with: 1), filled(924, with: 2))
        expect(io.send(.longWrite(blocks: 2)), [.ready(tag: 0, length: 1024)])
        let input = [io.bytes.data(first, isLast: false), io.bytes.command(.write(8)), io.bytes.data(second, at: 100)]
        for byte in input.joined() { io.send([byte]) }
        expect(host.calls(), ["write 4096+512", "write 0+1024"])
        expect(host.path.written.array, first + second)
        host.path.answerAll()
        expect(io.send(.read(0, 65)), [.success, .success])
        host.path.pending.removeFirst().reply.complete(with: [.zeroes(33_180), .data(Bytes(first))])
        expect(io.answers(), [.data(filled(33_180) + first), .success])
        expect(host.budget.held, 0)
    }

    @Test func readNeedsNoResponseWithoutFlowControl() {
        let host = TestHost(), queue = TestQueue()
        _ = host.add(queue, .connect(queue: 2).with(46, 4))
        queue.send(.read(0))
        host.path.pending.removeFirst().reply.completeWithZeroes()
        expect(queue.answers(), [.data(filled(512), isSuccess: true)])
    }

    @Test func damagedDataIsNotWritten() {
        let host = TestHost(hasDigests: true), io = host.io
        expect(io.send(io.bytes.command(.write(0)).with(100, [1])), [.done(0x22)])
        io.send(.longWrite(blocks: 2))
        io.send(io.bytes.data(filled(512), isLast: false).with(100, [1]))
        expect(io.send(io.bytes.data(filled(512), at: 512)), [.done(0x22)])
        let header = io.bytes.command(.write(0)).with(48, [1])
        expect(io.send(header), [.terminated(3, header.number(72, 4))])
        expect(host.calls(), [])
    }

    @Test func violationsEndTheController() {
        let bytes = HostBytes(), write = bytes.command(.write(0)), data = bytes.data(filled(512))
        func check(_ input: [UInt8], _ status: Int, _ field: Int, at location: SourceLocation = #_sourceLocation) {
            let host = TestHost()
            host.io.send(.longWrite(blocks: 1))
            expect(host.io.send(input), [.terminated(status, field)], at: location)
            expect(host.calls(), ["end", "lost", "left", "close"], at: location)
            expect(host.budget.held, 0, at: location)
        }
        check(bytes.initialize, 2, 0)
        check(write.with(0, [5]), 1, 0)
        check(write.with(1, [1]), 1, 1)
        check(write.with(2, [24]), 1, 2)
        check(write.with(3, [8]), 1, 3)
        check(write.with(4, little(71, 4)), 1, 4)
        check(write.with(4, little(72 + 16_385, 4)), 5, 0)
        check(data.with(4, little(-1, 4)), 5, 0)
        check(data.with(1, [0]), 1, 1)
        check(data.with(8, [0]), 1, 8)
        check(data.with(10, [1]), 1, 10)
        check(data.with(12, [1]), 4, 0)
        check(data.with(16, [1]), 1, 16)
        check(bytes.data(filled(513)), 4, 0)
    }

    @Test func invalidCommandsDoNotReachTheExport() {
        let host = TestHost(), io = host.io
        expect(io.send(Capsule(5)), [.done(0x4001)])
        expect(io.send(.read(0).with(1, 0x41)), [.done(0x4002)])
        expect(io.send(.longWrite(blocks: 2049)), [.done(0x4002)])
        expect(io.send(.read(0).with(4, 2)), [.done(0x400b)])
        expect(io.send(.write(0).with(48, 1)), [.done(0x400f)])
        expect(io.send(.write(0).with(24, 1)), [.done(0x400f)])
        expect(io.send(.read(0).with(39, 0x40)), [.done(0x4011)])
        expect(io.send(.write(0).with(31, 0xff)), [.done(0x4016)])
        expect(io.send(.read(2047, 2)), [.done(0x4080)])
        expect(io.send(.read(-1, 2)), [.done(0x4080)])
        expect(io.send(.discard((0, 1), (2048, 1))), [.done(0x4080)])
        host.path.isReadOnly = true
        expect(host.admin.page(.identify(0))[99], 1)
        for change in [.write(0), .discard((0, 1)), Capsule(8)] { expect(io.send(change), [.done(0x4020)]) }
        expect(host.calls(), [])
    }

    @Test func discardStopsAtItsFirstFailure() {
        let host = TestHost()
        host.io.send(.discard((1, 1), (2, 0), (4, 2), (8, 1)))
        host.path.answer()
        expect(host.io.answers(), [])
        host.path.pending.removeFirst().reply.fail(.shutdown)
        expect(host.io.answers(), [.done(0x303)])
        expect(host.calls(), ["trim 512+512", "trim 2048+1024"])
    }

    @Test func shortMemoryWithholdsRequestsForDataButNotKeepAlive() {
        let host = TestHost(), io = host.io
        host.budget.hold(Limits.serverBytesInFlight)
        expect(io.send(.longWrite(blocks: 2048)), [.ready(tag: 0, length: 1 << 20)])
        expect(io.send(.longWrite(blocks: 2048)), [])
        expect(host.budget.held - Limits.serverBytesInFlight, 1 << 20)
        expect(host.admin.send(.keepAlive), [.success])
        io.send(io.bytes.data(filled(1 << 20)))
        host.path.answer()
        expect(io.answers(), [.success, .ready(tag: 1, length: 1 << 20)])
    }

    @Test func hostThatDoesNotReadIsBoundedByItsQueue() {
        let host = TestHost(), io = host.io
        io.isSocketFull = true
        expect(io.answers(), [])
        for _ in 0..<128 { expect(io.send(.write(0)), []) }
        expect(host.budget.held, 128 * 512)
        expect(io.send(.write(0)), [.terminated(2, 0)])
        expect(host.calls(), ["end", "lost", "left", "close"])
        expect(host.budget.held, 0)
    }

    @Test func connectNamesItsInvalidParameter() {
        let queue = TestQueue()
        expect(queue.send(.identify(1)), [.done(0x400c)])
        expect(queue.send(.connect().with(40, 1)), [.done(0x4180)])
        expect(queue.send(.connect(queue: 3)), [.done(0x4182, result: 42)])
        expect(queue.send(.connect().with(44, 128)), [.done(0x4182, result: 44)])
        expect(queue.send(.connect(queue: 1).with(42, 0)), [.done(0x4182, result: 0x10010)])
        for name in ["", "a\nb", String(repeating: "n", count: 224)] {
            expect(queue.send(.connect(to: name)), [.done(0x4182, result: 0x10100)])
        }
        expect(queue.send(.connect()), [])
        expect(queue.send(.connect()), [.done(0x400c)])
    }
}
