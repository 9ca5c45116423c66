import NBD
import NIOCore
import Testing

/// Transcripts of NBD_OPT_STARTTLS: when it is allowed or required, and which state it resets.
@Suite struct EncryptionNegotiationTests {
    let disk = ExportDescription(name: "disk", summary: "", size: 512, contexts: ["base:allocation"])

    private func handshake(_ policy: EncryptionPolicy) -> Handshake {
        var handshake = Handshake(flags: nil, encryption: policy)
        #expect(handshake.drain() == ServerBytes.greeting)
        #expect(handshake.send(ClientBytes.flags()) == .wait)
        return handshake
    }

    @Test func startTLSBeginsEncryption() {
        for policy in [EncryptionPolicy.offered, .required] {
            var handshake = handshake(policy)
            let behind: [UInt8] = [0x16, 3, 1]
            #expect(handshake.send(ClientBytes.option(OptionCode.startTLS) + behind) == .beginEncryption)
            #expect(handshake.drain() == ServerBytes.option(OptionCode.startTLS, .ack))
            #expect(Array(handshake.input.readableBytesView) == behind, "what stands behind it is taken for no option")
            handshake.input.clear()
            #expect(handshake.send(ClientBytes.option(OptionCode.startTLS)) == .wait)
            #expect(handshake.replies() == [.invalid], "once is enough")
            #expect(handshake.send(ClientBytes.go("disk")) == .open(name: "disk"))
        }
    }

    /// A man in the middle could have sent the earlier options.
    @Test func startTLSResetsNegotiatedOptions() {
        for option in [OptionCode.structuredReply, OptionCode.extendedHeaders] {
            var handshake = handshake(.offered)
            _ = handshake.send(ClientBytes.option(option))
            #expect(
                handshake.send(ClientBytes.contexts(OptionCode.setMetaContext, "disk", ["base:allocation"]))
                    == .describe(name: "disk"))
            #expect(handshake.machine.replyWithInfo(disk, &handshake.output) == .wait)
            #expect(handshake.send(ClientBytes.option(OptionCode.startTLS)) == .beginEncryption)
            var again = handshake
            #expect(handshake.send(ClientBytes.go("disk")) == .open(name: "disk"))
            #expect(handshake.machine.opened(disk, &handshake.output) == .beginTransmission(NegotiatedOptions()))
            _ = again.send(ClientBytes.option(OptionCode.structuredReply) + ClientBytes.go("disk"))
            #expect(
                again.machine.opened(disk, &again.output) == .beginTransmission(NegotiatedOptions(format: .structured)))
        }
    }

    @Test func plaintextOptionsAreRefusedIfTLSIsRequired() {
        var handshake = handshake(.required)
        let options = [
            ClientBytes.go("disk"), ClientBytes.info(OptionCode.info, "disk"), ClientBytes.option(OptionCode.list),
            ClientBytes.option(OptionCode.structuredReply), ClientBytes.option(OptionCode.extendedHeaders),
            ClientBytes.option(99, [1, 2]),
            ClientBytes.contexts(OptionCode.setMetaContext, "disk", []), ClientBytes.option(OptionCode.go, [0]),
        ]
        for option in options {
            #expect(handshake.send(option) == .wait)
            #expect(handshake.replies() == [.encryptionRequired])
        }
        var old = handshake
        guard case .close(.refused) = old.send(ClientBytes.option(OptionCode.exportName, Array("disk".utf8))) else {
            Issue.record("EXPORT_NAME is served in the open")
            return
        }
        #expect(old.drain() == [])
        #expect(handshake.send(ClientBytes.option(OptionCode.abort)) == .close(.aborted))
        #expect(handshake.replies() == [.ack])
    }

    @Test func startTLSWithPayloadIsInvalid() {
        var handshake = handshake(.offered)
        #expect(handshake.send(ClientBytes.option(OptionCode.startTLS, [0])) == .wait)
        #expect(handshake.replies() == [.invalid])
        #expect(handshake.send(ClientBytes.go("disk")) == .open(name: "disk"), "the client may go on in the open")
        let failure = OpenFailure(.needsEncryption, "only over TLS")
        #expect(handshake.machine.refused(failure, &handshake.output) == .wait)
        #expect(handshake.replies() == [.encryptionRequired])
    }
}
