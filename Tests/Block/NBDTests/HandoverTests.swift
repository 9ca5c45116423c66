import NBD
import NIOCore
import Testing
import Wire

/// Connections that continue in another process. Each state passes through its encoding.
@Suite struct HandoverTests {
    private static let data = [UInt8](1...40)

    private func socket(_ descriptor: CInt, unread: ByteChain) -> HandedState.Socket {
        HandedState.Socket(
            descriptor: descriptor, origin: ConnectionOrigin(listener: "here", peer: "there", export: "disk"),
            unread: unread, unsent: Bytes([9]))
    }

    private func state(of session: Session, repeating: [UnansweredChange]? = nil) throws -> HandedState {
        let (progress, unread) = try #require(session.machine.pause(repeating: repeating))
        var state = HandedState(deadline: 5)
        state.listeners = [.init(descriptor: 7, address: "here")]
        state.exports = [.init(state: Bytes("image"), connections: [.init(socket(8, unread: unread), progress)])]
        return state
    }

    /// The successor, and what it sends first. `waiting` has arrived in between.
    private func handOver(
        _ old: Session, waiting: [UInt8] = [], unsent: [UInt8] = [], seesEnd: Bool = false,
        repeating: [UnansweredChange]? = nil
    ) throws -> (session: Session, first: [UInt8]?) {
        let handed = try HandedState(
            decoding: state(of: old, repeating: repeating).encoded.joined, descriptors: [7, 8]
        )
        .exports[0].connections[0]
        let next = Session(old.export, terms: handed.progress.negotiated, seesEnd: seesEnd)
        let first = next.machine.proceed(
            from: handed.progress, unread: ByteChain(Bytes(handed.socket.unread.joined.array + waiting)),
            unsent: Bytes(unsent), for: next.export)
        return (next, first?.array)
    }

    private func finish(_ session: Session) -> [UInt8] {
        // The second turn sees the acknowledgement of a probe.
        let early = session.drain() + session.drain()
        session.export.answerAll()
        return early + session.drain()
    }

    @Test(arguments: [NegotiatedOptions.ReplyFormat.simple, .extended])
    func handoverAtAnyByteChangesNoRequestAndNoReply(_ format: NegotiatedOptions.ReplyFormat) throws {
        // The first write is past the end.
        let stream = [UInt64(1 << 20), 8, 16].flatMap {
            format == .simple
                ? ClientBytes.write($0, Self.data, cookie: $0, flags: 1)
                : ClientBytes.extended(Command.write, flags: 1, cookie: $0, offset: $0, data: Self.data)
        }
        let whole = Session(terms: NegotiatedOptions(format: format))
        whole.send(stream)
        let expected = finish(whole)
        for cut in 0...stream.count {
            let old = Session(terms: NegotiatedOptions(format: format))
            old.send(Array(stream[..<cut]))
            let before = finish(old)
            let (next, first) = try handOver(old)
            next.send(Array(stream[cut...]))
            #expect(before + (first ?? []) + finish(next) == expected, "at \(cut)")
            #expect(next.export.calls == whole.export.calls, "at \(cut)")
        }
    }

    @Test func begunRequestsEndFirstAndLaterOnesGoToTheSuccessor() throws {
        let old = Session()
        old.send(ClientBytes.read(0, 1, cookie: 1))
        #expect(old.machine.pause() == nil)
        old.send(ClientBytes.read(1, 1, cookie: 2))
        #expect(finish(old) == ServerBytes.reply(1, data: [0xaa]) && old.export.takeCalls() == ["read 0+1"])
        let (next, first) = try handOver(old, seesEnd: true)
        #expect(first == [] && finish(next) == ServerBytes.reply(2, data: [0xaa]))
    }

    @Test(arguments: [[], [1, 2, 3]] as [[UInt8]])
    func waitingWriteNeedsTheReceiptOfANewByte(_ unsent: [UInt8]) throws {
        let (next, first) = try handOver(Session(), waiting: ClientBytes.write(0, Self.data), unsent: unsent)
        let sent = try #require(first)
        #expect(sent == (unsent.isEmpty ? [0x67] : unsent))
        next.machine.clientReceived(allBut: sent.count)
        #expect(next.drain(isSilent: true) == [] && next.export.calls == [])
        next.machine.clientReceived(allBut: sent.count - 1)
        #expect(next.drain(isSilent: true) == [] && next.export.calls.count == 1)
    }

    @Test func waitingWriteOnAUnixSocketNeedsAnOpenSocket() throws {
        let (next, _) = try handOver(Session(), waiting: ClientBytes.write(0, Self.data), seesEnd: true)
        #expect(next.drain(isSilent: true) == [] && next.export.calls == [])
    }

    @Test func unansweredRequestsAreRepeatedInTheirOrderBeforeUnreadOnes() throws {
        let old = Session(terms: NegotiatedOptions(format: .structured, contexts: ["base:allocation"]))
        old.send(ClientBytes.read(8, 1) + ClientBytes.write(8, Self.data, flags: 1))
        old.send(ClientBytes.request(Command.writeZeroes, flags: 3, offset: 4, length: 5))
        old.send(ClientBytes.read(2, 3) + ClientBytes.request(Command.blockStatus, flags: 8, offset: 6, length: 7))
        let write = UnansweredChange(.write(Bytes(Self.data)), reply: old.export.pending[1].reply)
        let zeroes = UnansweredChange(.zeroes(length: 5, noHole: true), reply: old.export.pending[2].reply)
        #expect(old.machine.pause(repeating: [write]) == nil)
        old.send(ClientBytes.read(0, 1))
        let calls = old.export.takeCalls()
        let (next, _) = try handOver(old, repeating: [zeroes, write, zeroes])
        #expect(finish(old) == [])
        #expect(next.drain() == [] && next.export.calls == calls + ["read 0+1"])
    }

    @Test func idleAndLeavingClientsGetNoByte() throws {
        let idle = try handOver(Session())
        #expect(idle.first == [] && idle.session.machine.wantsBytes)
        let leaving = try handOver(Session(), waiting: ClientBytes.disconnect)
        #expect(leaving.first == [] && leaving.session.drain(isSilent: true) == [])
        #expect(leaving.session.machine.end == .disconnected)
    }

    @Test(arguments: [false, true]) func eachHandoverSendsOneMoreByteOfTheMagic(_ isOneTooMany: Bool) throws {
        var (session, sent) = (Session(terms: NegotiatedOptions(format: .structured)), [UInt8]())
        session.send(ClientBytes.request(Command.write, cookie: 3, length: 1))
        for _ in 0..<4 {
            let next = try handOver(session)
            (session, sent) = (next.session, sent + (next.first ?? []))
        }
        if isOneTooMany {
            #expect(try handOver(session).first == nil)
        } else {
            session.send([5])
            #expect(sent + finish(session) == ServerBytes.chunk(ChunkType.none, 3))
        }
    }

    @Test func handshakeContinuesAtAnyByte() throws {
        let stream =
            ClientBytes.flags() + ClientBytes.option(OptionCode.structuredReply)
            + ClientBytes.contexts(OptionCode.setMetaContext, "held", ["base:allocation"]) + ClientBytes.go("held")
        let export = HeldExport().description
        func feed(_ bytes: [UInt8], to handshake: inout Handshake) {
            guard handshake.send(bytes) == .describe(name: "held") else { return }
            _ = handshake.machine.replyWithInfo(export, &handshake.output)
            _ = handshake.send([])
        }
        var outputs: Set<[UInt8]> = []
        for cut in 0...stream.count {
            var (old, next) = (Handshake(flags: nil), Handshake(flags: nil))
            feed(Array(stream[..<cut]), to: &old)
            let paused = try #require(old.machine.paused)
            var state = HandedState(deadline: 0)
            state.handshakes = [.init(socket(7, unread: ByteChain(paused.unread)), paused.progress)]
            let handed = try HandedState(decoding: state.encoded.joined, descriptors: [7]).handshakes[0]
            next.output = old.output
            next.machine.proceed(from: handed.progress)
            feed(
                handed.socket.unread.joined.array + Array(old.input.readableBytesView) + Array(stream[cut...]),
                to: &next)
            let action = next.machine.opened(export, &next.output)
            #expect(action == .beginTransmission(NegotiatedOptions(format: .structured, contexts: ["base:allocation"])))
            outputs.insert(next.drain())
        }
        #expect(outputs.count == 1)
    }

    @Test func handshakeWithTLSIsNotHandedOver() {
        var handshake = Handshake(encryption: .offered)
        _ = handshake.send(ClientBytes.option(OptionCode.startTLS))
        #expect(handshake.machine.paused == nil)
    }

    /// A gateway of release 0.11 hands these bytes to any later one.
    @Test func stateIsPinned() throws {
        var state = try state(of: Session(terms: NegotiatedOptions(format: .extended, contexts: ["base:allocation"])))
        let paused = try #require(Handshake().machine.paused)
        state.handshakes = [.init(socket(9, unread: ByteChain(Bytes([1, 2]))), paused.progress)]
        #expect(try HandedState(decoding: state.encoded.joined, descriptors: state.descriptors) == state)
        #expect(Checksum.crc32c(state.encoded.joined) == 0xd876_7794)
    }

    @Test func newerAndIncompleteStatesAreRefused() throws {
        let state = try state(of: Session(terms: NegotiatedOptions(format: .extended, contexts: ["base:allocation"])))
        let bytes = state.encoded.joined
        #expect(try HandedState(decoding: bytes, descriptors: state.descriptors) == state)
        let newer = Bytes([HandedState.version + 1, HandedState.version + 1] + bytes.array.dropFirst(2))
        for damaged in [newer] + (0..<bytes.count).map({ bytes[0..<$0] }) {
            #expect(throws: WireError.self) { try HandedState(decoding: damaged, descriptors: [7, 8]) }
        }
        for descriptors: [CInt] in [[7], [7, 8, 9]] {
            #expect(throws: WireError.self) { try HandedState(decoding: bytes, descriptors: descriptors) }
        }
    }
}
