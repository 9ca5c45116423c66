import NBD
import NIOCore
import Testing

/// Transcripts of NBD_OPT_STARTTLS: who may, who must, and what is forgotten.
@Suite struct EncryptionNegotiationTests {
    let disk = ExportDescription(name: "disk", summary: "", size: 512, contexts: ["base:allocation"])

    private func handshake(_ policy: EncryptionPolicy) -> Handshake {
        var handshake = Handshake(flags: nil, encryption: policy)
        #expect(handshake.hear() == Hear.greeting)
        #expect(handshake.send(Say.flags()) == .wait)
        return handshake
    }

    @Test func whoAsksForItSpeaksItFromThenOn() {
        for policy in [EncryptionPolicy.offered, .required] {
            var handshake = handshake(policy)
            let behind: [UInt8] = [0x16, 3, 1]
            #expect(handshake.send(Say.option(OptionCode.startTLS) + behind) == .beginEncryption)
            #expect(handshake.hear() == Hear.option(OptionCode.startTLS, .ack))
            #expect(Array(handshake.input.readableBytesView) == behind, "what stands behind it is taken for no option")
            handshake.input.clear()
            #expect(handshake.send(Say.option(OptionCode.startTLS)) == .wait)
            #expect(handshake.replies() == [.invalid], "once is enough")
            #expect(handshake.send(Say.go("disk")) == .open(name: "disk"))
        }
    }

    /// Somebody on the way could have said it in the client's place.
    @Test func whatWasAgreedOnBeforeIsForgotten() {
        for option in [OptionCode.structuredReply, OptionCode.extendedHeaders] {
            var handshake = handshake(.offered)
            _ = handshake.send(Say.option(option))
            #expect(
                handshake.send(Say.contexts(OptionCode.setMetaContext, "disk", ["base:allocation"]))
                    == .describe(name: "disk"))
            #expect(handshake.machine.described(disk, &handshake.output) == .wait)
            #expect(handshake.send(Say.option(OptionCode.startTLS)) == .beginEncryption)
            var again = handshake
            #expect(handshake.send(Say.go("disk")) == .open(name: "disk"))
            #expect(handshake.machine.opened(disk, &handshake.output) == .beginTransmission(NegotiatedOptions()))
            _ = again.send(Say.option(OptionCode.structuredReply) + Say.go("disk"))
            #expect(
                again.machine.opened(disk, &again.output) == .beginTransmission(NegotiatedOptions(form: .structured)))
        }
    }

    @Test func nothingIsSaidInTheOpenWhereItIsRequired() {
        var handshake = handshake(.required)
        let options = [
            Say.go("disk"), Say.info(OptionCode.info, "disk"), Say.option(OptionCode.list),
            Say.option(OptionCode.structuredReply), Say.option(OptionCode.extendedHeaders), Say.option(99, [1, 2]),
            Say.contexts(OptionCode.setMetaContext, "disk", []), Say.option(OptionCode.go, [0]),
        ]
        for option in options {
            #expect(handshake.send(option) == .wait)
            #expect(handshake.replies() == [.encryptionRequired])
        }
        var old = handshake
        guard case .close(.refused) = old.send(Say.option(OptionCode.exportName, Array("disk".utf8))) else {
            Issue.record("EXPORT_NAME is served in the open")
            return
        }
        #expect(old.hear() == [])
        #expect(handshake.send(Say.option(OptionCode.abort)) == .close(.aborted))
        #expect(handshake.replies() == [.ack])
    }

    @Test func anOptionWithAPayloadBeginsNothing() {
        var handshake = handshake(.offered)
        #expect(handshake.send(Say.option(OptionCode.startTLS, [0])) == .wait)
        #expect(handshake.replies() == [.invalid])
        #expect(handshake.send(Say.go("disk")) == .open(name: "disk"), "the client may go on in the open")
        let failure = OpenFailure(.needsEncryption, "only over TLS")
        #expect(handshake.machine.refused(failure, &handshake.output) == .wait)
        #expect(handshake.replies() == [.encryptionRequired])
    }
}
