import NBD
import NIOCore
import Testing

/// Transcripts of the handshake, each for one rule of the protocol.
@Suite struct NegotiationTests {
    let disk = ExportDescription(
        name: "pool/image", summary: "a disk", size: 0x1122_3400, features: [.trim, .writeZeroes])
    var flags: UInt16 { TransmissionFlags(for: disk).rawValue }

    /// The parts of an INFO or GO reply that are always there.
    func information(_ code: UInt32, extra: [[UInt8]] = []) -> [UInt8] {
        let export = be(0 as UInt16) + be(disk.size) + be(flags)
        let blocks = be(3 as UInt16) + be(1 as UInt32) + be(4096 as UInt32) + be(33_554_432 as UInt32)
        return ([export] + extra + [blocks]).flatMap { ServerBytes.option(code, .info, $0) }
            + ServerBytes.option(code, .ack)
    }

    @Test func greetingIsFixedNewstyleWithNoZeroes() {
        var handshake = Handshake(flags: nil)
        #expect(handshake.drain() == ServerBytes.greeting)
    }

    @Test(arguments: [4, 0x8000_0000, 0xffff_ffff] as [UInt32])
    func unknownClientFlagClosesConnection(flags: UInt32) {
        var handshake = Handshake(flags: nil)
        guard case .close(.violation) = handshake.send(ClientBytes.flags(flags)) else {
            Issue.record("flags \(flags) were accepted")
            return
        }
    }

    @Test func unknownOptionIsUnsupportedAndItsPayloadConsumed() {
        var handshake = Handshake()
        let codes = [
            OptionCode.startTLS, 4, 77, 0xffff_ffff,
        ]
        for code in codes {
            #expect(handshake.send(ClientBytes.option(code, [UInt8](repeating: 0x49, count: 100))) == .wait)
            #expect(handshake.replies() == [.unsupported])
        }
        #expect(handshake.send(ClientBytes.option(OptionCode.list)) == .list)
    }

    @Test func goOptionSendsExportInfoAndBeginsTransmission() {
        // Zero padding follows only EXPORT_NAME, regardless of the client's flags.
        for flags in [3, 1] as [UInt32] {
            var handshake = Handshake(flags: flags)
            #expect(handshake.send(ClientBytes.go("pool/image") + [1, 2, 3]) == .open(name: "pool/image"))
            #expect(handshake.machine.opened(disk, &handshake.output) == .beginTransmission(NegotiatedOptions()))
            #expect(handshake.drain() == information(OptionCode.go))
            #expect(Array(handshake.input.readableBytesView) == [1, 2, 3], "they belong to the transmission")
        }
    }

    @Test func infoOptionRepliesLikeGoButKeepsNegotiating() {
        var handshake = Handshake()
        #expect(handshake.send(ClientBytes.info(OptionCode.info, "a")) == .describe(name: "a"))
        #expect(handshake.machine.replyWithInfo(disk, &handshake.output) == .wait)
        #expect(handshake.drain() == information(OptionCode.info))
        #expect(handshake.send(ClientBytes.go("a")) == .open(name: "a"))
        #expect(handshake.machine.opened(disk, &handshake.output) == .beginTransmission(NegotiatedOptions()))
        #expect(handshake.drain() == information(OptionCode.go))
    }

    @Test func requestedInfoTypesAreSentAndUnknownOnesIgnored() {
        var handshake = Handshake()
        _ = handshake.send(ClientBytes.info(OptionCode.go, "a", [1, 2, 3, 99, 0xffff, 1]))
        _ = handshake.machine.opened(disk, &handshake.output)
        let extra = [be(1 as UInt16) + Array("pool/image".utf8), be(2 as UInt16) + Array("a disk".utf8)]
        #expect(handshake.drain() == information(OptionCode.go, extra: extra))
    }

    /// The image's identity is at the end of its description, after a name that may be long.
    @Test func longDescriptionIsNotTruncated() {
        var long = disk
        long.summary = String(repeating: "n", count: 1000) + "; identity f.1.2"
        var handshake = Handshake()
        _ = handshake.send(ClientBytes.info(OptionCode.go, "a", [2]))
        _ = handshake.machine.opened(long, &handshake.output)
        #expect(handshake.drain() == information(OptionCode.go, extra: [be(2 as UInt16) + Array(long.summary.utf8)]))
    }

    @Test func exportNameOptionHonoursNoZeroesFlag() {
        for (flags, zeroes) in [(3, 0), (1, 124), (0, 124)] as [(UInt32, Int)] {
            var handshake = Handshake(flags: flags)
            #expect(handshake.send(ClientBytes.option(OptionCode.exportName, Array("x".utf8))) == .open(name: "x"))
            #expect(handshake.machine.opened(disk, &handshake.output) == .beginTransmission(NegotiatedOptions()))
            #expect(handshake.drain() == be(disk.size) + be(self.flags) + [UInt8](repeating: 0, count: zeroes))
        }
    }

    @Test func refusedExportNameOptionClosesConnection() {
        var handshake = Handshake()
        _ = handshake.send(ClientBytes.option(OptionCode.exportName, Array("x".utf8)))
        let action = handshake.machine.refused(OpenFailure(.notFound, "no x"), &handshake.output)
        #expect(action == .close(.refused("no x")))
        #expect(handshake.drain() == [])
    }

    @Test func refusedGoOptionGivesReasonAndKeepsNegotiating() {
        let kinds: [(OpenFailure.Kind, OptionReply)] = [
            (.notFound, .unknown), (.refused, .policy), (.invalid, .invalid), (.unavailable, .shutdown),
            (.shutdown, .shutdown),
        ]
        var handshake = Handshake()
        for (kind, reply) in kinds {
            for code in [OptionCode.info, OptionCode.go] {
                #expect(handshake.send(ClientBytes.info(code, "x")) != .wait)
                #expect(handshake.machine.refused(OpenFailure(kind, "because"), &handshake.output) == .wait)
                #expect(handshake.drain() == ServerBytes.option(code, reply, Array("because".utf8)))
            }
        }
    }

    @Test func errorTextsAreTruncatedForQemu() {
        var handshake = Handshake()
        for text in [String(repeating: "n", count: 4096), String(repeating: "é", count: 2000)] {
            _ = handshake.send(ClientBytes.go("x"))
            _ = handshake.machine.refused(OpenFailure(.notFound, text), &handshake.output)
            let received = handshake.drain()
            #expect(received.count <= 20 + 255 && received.count >= 20 + 252)
            #expect(String(validating: received[20...], as: UTF8.self) != nil)
        }
    }

    @Test func abortIsAcknowledgedAndClosesConnection() {
        var handshake = Handshake()
        #expect(handshake.send(ClientBytes.option(OptionCode.abort, [1, 2])) == .close(.aborted))
        #expect(handshake.drain() == ServerBytes.option(OptionCode.abort, .ack))
    }

    @Test func listOptionReturnsEveryExport() {
        var handshake = Handshake()
        #expect(handshake.send(ClientBytes.option(OptionCode.list)) == .list)
        let long = String(repeating: "l", count: 1024)
        #expect(handshake.machine.replyWithList(["a", "pool/b", long], &handshake.output) == .wait)
        let expected =
            ServerBytes.option(3, .server, be(1 as UInt32) + Array("a".utf8))
            + ServerBytes.option(3, .server, be(6 as UInt32) + Array("pool/b".utf8)) + ServerBytes.option(3, .ack)
        #expect(handshake.drain() == expected, "a name that kills nbd-client is left out")
        #expect(handshake.send(ClientBytes.option(OptionCode.list)) == .list)
        #expect(handshake.machine.refused(OpenFailure(.unavailable, "down"), &handshake.output) == .wait)
        #expect(handshake.replies() == [.shutdown])
        #expect(handshake.send(ClientBytes.option(OptionCode.list)) == .list)
        let many = [String](repeating: "x", count: Limits.listedNames + 1)
        #expect(handshake.machine.replyWithList(many, &handshake.output) == .wait)
        #expect(handshake.replies() == [.tooBig])
    }

    @Test func listOptionWithPayloadIsInvalid() {
        var handshake = Handshake()
        #expect(handshake.send(ClientBytes.option(OptionCode.list, [0])) == .wait)
        #expect(handshake.replies() == [.invalid])
    }

    @Test func stoppingServerRefusesExportsButAcknowledgesAbort() {
        var handshake = Handshake()
        handshake.machine.stop()
        for bytes in [ClientBytes.go("x"), ClientBytes.info(OptionCode.info, "x"), ClientBytes.option(OptionCode.list)]
        {
            #expect(handshake.send(bytes) == .wait)
            #expect(handshake.replies() == [.shutdown])
        }
        #expect(handshake.send(ClientBytes.option(OptionCode.abort)) == .close(.aborted))
    }

    @Test func clientMakingProgressDoesNotTimeOut() {
        var idle = Handshake(flags: nil)
        #expect(idle.machine.handleTimeout() == .close(.tooSlow))
        var listing = Handshake()
        for _ in 0..<100 {
            _ = listing.send(ClientBytes.info(OptionCode.info, "x"))
            for _ in 0..<3 { #expect(listing.machine.handleTimeout() == .wait, "the server is to move") }
            _ = listing.machine.replyWithInfo(disk, &listing.output)
            _ = listing.send(ClientBytes.option(99, [1, 2, 3]))
            #expect(listing.machine.handleTimeout() == .wait)
        }
        _ = listing.send(ClientBytes.option(99, length: 1000))
        #expect(listing.machine.handleTimeout() == .close(.tooSlow), "half an option is none")
    }

    @Test func refusedClientGetsReason() {
        var handshake = Handshake(refusal: OpenFailure(.refused, "full"))
        for code in [OptionCode.info, OptionCode.go, OptionCode.list] {
            #expect(
                handshake.send(code == OptionCode.list ? ClientBytes.option(code) : ClientBytes.info(code, "x"))
                    == .wait)
            #expect(handshake.drain() == ServerBytes.option(code, .policy, Array("full".utf8)))
        }
        #expect(handshake.machine.handleTimeout() == .close(.tooSlow), "and keeps its place no longer than it takes")
    }

    // MARK: Attacks

    @Test(arguments: [OptionCode.info, OptionCode.go])
    func inconsistentOptionLengthsAreInvalid(code: UInt32) {
        let lies = [
            ClientBytes.info(code, "name", nameLength: 0xffff_ffff), ClientBytes.info(code, "name", nameLength: 5),
            ClientBytes.info(code, "name", [1], nameLength: 7), ClientBytes.info(code, "name", [1, 2], count: 0xffff),
            ClientBytes.info(code, "name", [1, 2], count: 1), ClientBytes.option(code, []),
            ClientBytes.option(code, [0, 0, 0, 0, 0]),
            ClientBytes.info(code, "na\0me"),
            ClientBytes.option(code, be(2 as UInt32) + [0xc3, 0x28] + be(0 as UInt16)),
            ClientBytes.info(code, String(repeating: "n", count: 4097)),
        ]
        var handshake = Handshake()
        for lie in lies {
            #expect(handshake.send(lie) == .wait)
            #expect(handshake.replies() == [.invalid])
        }
        #expect(
            handshake.send(ClientBytes.go(String(repeating: "n", count: 4096))) != .wait, "the longest name is taken")
    }

    @Test func oversizedOptionsAreConsumedWithoutBeingKept() {
        var handshake = Handshake()
        _ = handshake.send(ClientBytes.option(99, length: .max))
        _ = handshake.send([])
        let chunk = [UInt8](repeating: 7, count: 1 << 20)
        var left = Int(UInt32.max)
        while left > 0 {
            #expect(handshake.output.readableBytes == 0)
            #expect(handshake.send(left >= chunk.count ? chunk : Array(chunk[..<left])) == .wait)
            #expect(handshake.input.readableBytes == 0)
            handshake.input.clear()
            left -= min(left, chunk.count)
        }
        #expect(handshake.replies() == [.unsupported])
        _ = handshake.send(ClientBytes.option(OptionCode.go, [UInt8](repeating: 0, count: 20_000)))
        #expect(handshake.replies() == [.tooBig])
    }

    @Test func invalidExportNameClosesConnection() {
        let names: [[UInt8]] = [[UInt8](repeating: 0x61, count: 4097), [0x61, 0], [0xff]]
        for name in names {
            var handshake = Handshake()
            guard case .close = handshake.send(ClientBytes.option(OptionCode.exportName, name)) else {
                Issue.record("a name of \(name.count) bytes was accepted")
                continue
            }
        }
    }

    @Test func badMagicOrOptionFloodClosesConnection() {
        var bad = Handshake()
        guard case .close(.violation) = bad.send(be(0 as UInt64) + be(7 as UInt32) + be(0 as UInt32)) else {
            Issue.record("bad magic was accepted")
            return
        }
        var flood = Handshake()
        for _ in 0..<3 {
            for _ in 1..<Limits.idleOptions { #expect(flood.send(ClientBytes.option(99)) == .wait) }
            #expect(
                flood.send(ClientBytes.option(OptionCode.list)) == .list, "a client that lists exports may continue")
            #expect(flood.machine.replyWithList(["a"], &flood.output) == .wait)
        }
        for _ in 0..<Limits.idleOptions { #expect(flood.send(ClientBytes.option(99)) == .wait) }
        guard case .close(.violation) = flood.send(ClientBytes.option(99)) else {
            Issue.record("the flood goes on")
            return
        }
    }

    @Test func handshakeCanArriveByteByByte() {
        var handshake = Handshake(flags: nil)
        let bytes =
            ClientBytes.flags() + ClientBytes.option(77, [1, 2, 3])
            + ClientBytes.info(OptionCode.go, "pool/image", [1, 3])
        var last = Negotiation.Action.wait
        for byte in bytes {
            #expect(last == .wait)
            last = handshake.send([byte])
        }
        #expect(last == .open(name: "pool/image"))
    }
}
