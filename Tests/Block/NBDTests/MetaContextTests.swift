import NBD
import NIOCore
import Testing

/// Transcripts of the negotiation of the reply format and of metadata contexts ("Metadata querying").
@Suite struct MetaContextTests {
    let disk = ExportDescription(
        name: "disk", summary: "", size: 202_893,
        contexts: ["base:allocation", "qemu:allocation-depth", "qemu:dirty-bitmap:monday", "qemu:dirty-bitmap:é"])
    var names: [String] { disk.contexts.map(\.name) }
    let list = OptionCode.listMetaContext, set = OptionCode.setMetaContext

    private func structured() -> Handshake {
        var handshake = Handshake()
        #expect(handshake.send(ClientBytes.option(OptionCode.structuredReply)) == .wait)
        #expect(handshake.drain() == ServerBytes.option(OptionCode.structuredReply, .ack))
        return handshake
    }

    /// Queries the disk's contexts and returns their names. Also checks the numbers that SET assigns.
    private func ask(_ handshake: inout Handshake, _ code: UInt32, _ queries: [String]) -> [String]? {
        guard handshake.send(ClientBytes.contexts(code, "disk", queries)) == .describe(name: "disk") else { return nil }
        guard handshake.machine.replyWithInfo(disk, &handshake.output) == .wait else { return nil }
        var received: [String] = []
        while let (_, option, type, length) = handshake.output.readMultipleIntegers(
            as: (UInt64, UInt32, UInt32, UInt32).self)
        {
            guard option == code, type == OptionReply.metaContext.rawValue else { break }
            let number = handshake.output.readInteger(as: UInt32.self)!
            #expect(number == (code == set ? UInt32(received.count) : 0))
            received.append(handshake.output.readString(length: Int(length) - 4)!)
        }
        return received
    }

    /// The negotiated options with which GO begins the transmission.
    private func go(_ handshake: inout Handshake, _ name: String = "disk") -> NegotiatedOptions? {
        guard handshake.send(ClientBytes.go(name)) == .open(name: name),
            case .beginTransmission(let terms) = handshake.machine.opened(disk, &handshake.output)
        else { return nil }
        return terms
    }

    @Test func listReturnsAllOrMatchingContexts() {
        var handshake = structured()
        #expect(ask(&handshake, list, []) == names, "no query asks for all")
        #expect(ask(&handshake, list, ["base:"]) == ["base:allocation"])
        #expect(ask(&handshake, list, ["qemu:", "base:allocation"]) == names)
        #expect(ask(&handshake, list, ["qemu:dirty-bitmap:"]) == Array(names[2...]))
        #expect(ask(&handshake, list, ["x-other:", "base:nothing", "", "base"]) == [], "what is unknown is ignored")
    }

    @Test func setRequiresExactContextNames() {
        var handshake = structured()
        #expect(ask(&handshake, set, []) == [])
        #expect(ask(&handshake, set, ["base:", "qemu:", "x-other:thing"]) == [], "a namespace chooses nothing")
        #expect(ask(&handshake, set, ["qemu:allocation-depth", "base:allocation", "base:allocation"])?.count == 2)
        #expect(go(&handshake) == NegotiatedOptions(format: .structured, contexts: Array(disk.contexts[..<2])))
    }

    @Test func contextNamesAreComparedBytewise() {
        var handshake = structured()
        #expect(ask(&handshake, set, ["qemu:dirty-bitmap:e\u{301}"]) == [], "two ways to write é are two names")
        #expect(ask(&handshake, set, ["qemu:dirty-bitmap:é"])?.count == 1)
    }

    @Test func setReplacesSelectionEvenOnFailure() {
        var handshake = structured()
        #expect(ask(&handshake, set, ["base:allocation"])?.count == 1)
        #expect(ask(&handshake, set, ["qemu:allocation-depth"])?.count == 1)
        var failing = handshake
        #expect(go(&handshake)?.contexts == ["qemu:allocation-depth"])
        #expect(failing.send(ClientBytes.contexts(set, "disk", ["base:allocation"], count: 9)) == .wait)
        #expect(failing.replies() == [.invalid])
        #expect(go(&failing)?.contexts == [])
    }

    @Test func selectionDoesNotApplyToAnotherExport() {
        var handshake = structured()
        #expect(ask(&handshake, set, ["base:allocation"])?.count == 1)
        #expect(go(&handshake, "other")?.contexts == [])
    }

    @Test func contextsRequireStructuredReplies() {
        var handshake = Handshake()
        #expect(handshake.send(ClientBytes.contexts(set, "disk", ["base:allocation"])) == .wait)
        #expect(handshake.replies() == [.invalid])
        #expect(go(&handshake) == NegotiatedOptions())
    }

    @Test func inconsistentLengthsAreInvalid() {
        var handshake = structured()
        let lies = [
            ClientBytes.option(set, []), ClientBytes.option(set, be(9 as UInt32) + [1]),
            ClientBytes.option(set, be(0 as UInt32)),
            ClientBytes.contexts(set, "disk", ["base:allocation"], count: .max),
            ClientBytes.contexts(set, "disk", ["a"], count: 0),
            ClientBytes.option(set, be(0 as UInt32) + be(1 as UInt32) + be(0xffff_ffff as UInt32)),
        ]
        for lie in lies {
            #expect(handshake.send(lie) == .wait)
            #expect(handshake.replies() == [.invalid])
        }
    }

    @Test func extendedHeadersOverrideStructuredReplies() {
        for first in [true, false] {
            var handshake = first ? structured() : Handshake()
            #expect(handshake.send(ClientBytes.option(OptionCode.extendedHeaders, [1])) == .wait)
            #expect(handshake.replies() == [.invalid], "the option has no payload")
            #expect(handshake.send(ClientBytes.option(OptionCode.extendedHeaders)) == .wait)
            #expect(handshake.drain() == ServerBytes.option(OptionCode.extendedHeaders, .ack))
            #expect(handshake.send(ClientBytes.option(OptionCode.structuredReply)) == .wait)
            #expect(handshake.replies() == [.extendedHeadersRequired])
            #expect(ask(&handshake, set, ["base:allocation"])?.count == 1)
            var old = handshake
            #expect(go(&handshake) == NegotiatedOptions(format: .extended, contexts: ["base:allocation"]))
            guard case .close(.violation) = old.send(ClientBytes.option(OptionCode.exportName, Array("disk".utf8)))
            else {
                Issue.record("EXPORT_NAME after extended headers is served")
                continue
            }
        }
    }

    /// The kernel ignores a partial last sector, so the size is rounded up for it.
    @Test func sizeIsExactOnlyWithChunkedReplies() {
        for (options, size) in [
            ([], 203_264), ([OptionCode.structuredReply], 202_893), ([OptionCode.extendedHeaders], 202_893),
        ] as [([UInt32], UInt64)] {
            for code in [OptionCode.info, OptionCode.go, OptionCode.exportName] where code != 1 || options != [11] {
                var handshake = Handshake()
                for option in options { _ = handshake.send(ClientBytes.option(option)) }
                _ = handshake.drain()
                _ = handshake.send(
                    code == OptionCode.exportName
                        ? ClientBytes.option(code, Array("disk".utf8)) : ClientBytes.info(code, "disk"))
                _ =
                    code == OptionCode.info
                    ? handshake.machine.replyWithInfo(disk, &handshake.output)
                    : handshake.machine.opened(disk, &handshake.output)
                let received = handshake.drain()
                let start = code == OptionCode.exportName ? 0 : 22
                #expect(Array(received[start..<start + 8]) == be(size), "\(options) \(code)")
                let flags = received[start + 9]
                #expect((flags & 0x80 != 0) == !options.isEmpty, "DF is offered with chunks only")
            }
        }
    }
}
