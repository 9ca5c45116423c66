import Conditions
import NBD
import NVMe
import Testing
import Wire

/// No input may crash the core, break the contract of `Export`, or keep memory or the export after its end.
@Suite struct FuzzTests {
    private let adminCommands: [Capsule] = [
        .identify(0), .identify(1), .identify(2), .identify(3), .identify(6), .log(1, 64), .log(2, 512), .log(3, 512),
        .log(4, 8), .log(5, 4096), .log(0x0c, 52), .log(0x70, 16), .log(0x70, 1024, at: 1024), .status, .configure(1),
        .eventRequest, .keepAlive, Capsule(8), Capsule(9, 7), Capsule(9, 0x0b, 0x900), Capsule(9, 0x0f, 1),
        Capsule(10, 7), .connect(),
    ]
    private let ioCommands: [Capsule] = [
        .read(2047), .read(0, 40), .write(3), .longWrite(blocks: 1), .longWrite(blocks: 40), .discard((0, 8), (9, 1)),
        Capsule(9, 0, 4, length: 16), Capsule(8, 0, 0, 2047), Capsule(0),
    ]

    /// Keeps the framing valid, so that the command is executed.
    private func damaged(_ capsule: Capsule, _ random: inout Seeded) -> Capsule {
        var capsule = capsule
        if random.oneIn(2) { capsule.entry = Array((random.mutated(capsule.entry) + filled(64)).prefix(64)) }
        if random.oneIn(4) {
            capsule.data.replaceSubrange(
                0..<min(32, capsule.data.count), with: random.mutated(Array(capsule.data.prefix(32))))
        }
        capsule.entry = capsule.entry.with(2, little(Capsule.id, 2))
        return capsule
    }

    private func send(_ pdu: [UInt8], on queue: TestQueue, _ random: inout Seeded) -> [Answer] {
        let input = random.oneIn(25) ? random.mutated(Array(pdu[..<24])) + pdu[24...] : pdu
        let cut = min(input.count, random.pick([0, 3, 8, 26, 74, 200, max(0, input.count - 2)]))
        let answers = queue.send(Array(input[..<cut]))
        var rest = input[cut...]
        if queue.queue.expectsLongData {
            queue.queue.receive { memory in
                let part = rest.prefix(memory.count)
                part.withUnsafeBytes { memory.copyMemory(from: $0) }
                rest = rest.dropFirst(part.count)
                return part.count
            }
        }
        return answers + queue.send(Array(rest))
    }

    @Test func randomCommandsReleaseBudgetAndCloseOnce() {
        var random = Seeded("NVMe commands")
        var (statuses, terminations) = (Set<Int>(), Set<Int>())
        for _ in 0..<max(200, Seeded.rounds(200)) {
            let host = TestHost(random.oneIn(6) ? TestHost.discovery : .connect(), hasDigests: random.oneIn(2))
            var transfers: [[UInt8]] = []
            for _ in 0..<40 {
                var answers: [Answer] = []
                switch Int.random(in: 0..<12, using: &random) {
                case 0..<3:
                    let command = damaged(random.pick(adminCommands), &random)
                    answers = send(host.admin.bytes.command(command), on: host.admin, &random)
                case 3..<7:
                    let command = damaged(random.pick(ioCommands), &random)
                    answers = send(host.io.bytes.command(command), on: host.io, &random)
                case 7 where !transfers.isEmpty: answers = send(transfers.removeLast(), on: host.io, &random)
                case 8: host.path.answerAll()
                case 9 where !host.path.pending.isEmpty: host.path.pending.removeLast().reply.fail(.noSpace)
                case 10 where host.isDiscovering: answers = host.discovered([])
                default:
                    host.io.isSocketFull = random.oneIn(4)
                    host.path.size = random.pick([4096, 1 << 20, 1 << 20])
                    host.controller.requestConfirmation {}
                    host.controller.tick()
                    host.controller.resume()
                }
                for answer in answers {
                    switch answer {
                    case .ready(let tag, let length): transfers.append(host.io.bytes.data(filled(length), tag: tag))
                    case .done(let status, _): statuses.insert(status)
                    case .terminated(let status, _): terminations.insert(status)
                    case .initialized, .data: break
                    }
                }
            }
            host.admin.queue.end()
            host.io.queue.end()
            host.path.answerAll()
            let calls = host.calls()
            expect(host.budget.held, 0)
            expect(calls.count { $0 == "end" }, 1)
            expect(calls.count { $0 == "close" }, calls == ["end"] ? 0 : 1)
        }
        #expect(statuses.count >= 10 && terminations.count >= 2)
    }

    @Test func damagedHandshakesReleaseBudget() {
        var random = Seeded("NVMe handshakes")
        for _ in 0..<Seeded.rounds(500) {
            let budget = ByteBudget(), queue = TestQueue(budget, hasDigests: random.oneIn(2), initializes: false)
            queue.send(random.oneIn(3) ? random.mutated(queue.bytes.initialize) : queue.bytes.initialize)
            for _ in 0..<3 { _ = send(queue.bytes.command(damaged(.connect(), &random)), on: queue, &random) }
            queue.queue.end()
            expect(budget.held, 0)
            _ = KeyIdentity(Bytes(random.mutated(Array("NVMe1R01 h s d".utf8))))?.sessionKeys(from: .empty)
        }
    }
}
