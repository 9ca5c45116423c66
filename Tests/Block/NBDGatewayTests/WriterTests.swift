import NBD
import NBDGateway
import RBD
import Testing
import Wire

/// Which connections count as one writer.
@Suite struct WriterTests {
    private func writer(
        _ name: String = "vm", from peer: String, rule: ImageUser.Rule = .alone, isShared: Bool = false,
        level: FormatLevel = .newest
    ) throws -> Writer {
        Writer(
            try ExportName(name).options, from: peer, at: ImageUser(rule: rule, seat: "host boot socket"),
            isShared: isShared, level: level)
    }

    @Test func eachMachineIsOneWriter() throws {
        let own = ["127.0.0.1:1", "[::1]:2", "[::ffff:127.0.0.1]:3", "process 812 (a:b)", "unix socket"]
        #expect(Set(try own.map { try writer(from: $0).seat }) == ["host boot socket"])
        #expect(try writer(from: "10.0.0.7:1") == writer(from: "[::ffff:10.0.0.7]:2"))
        #expect(Seat.displayName(try writer(from: "[fd00::7]:1").seat) == "fd00::7 at host socket")
        #expect(try writer(from: "10.0.0.7:1") != writer(from: "10.0.0.8:1"))
    }

    @Test func clientsOfSharedImageHaveOneSession() throws {
        #expect(
            try writer(from: "10.0.0.7:1", isShared: true)
                == writer("vm@@device=a.1", from: "10.0.0.8:1", isShared: true, level: FormatLevel(rawValue: 11)))
        #expect(
            try writer("vm@@device=a.1", from: "", isShared: true) != writer("vm@@device=a.2", from: "", isShared: true)
        )
        #expect(try writer(from: "10.0.0.7:1", rule: .shared) == writer(from: "10.0.0.8:1", rule: .shared))
        #expect(
            try writer("vm@@attachment=1", from: "", isShared: true)
                != writer("vm@@attachment=2", from: "", isShared: true))
    }

    @Test func namedClientIsTheSameFromEveryAddress() throws {
        #expect(try writer("vm@@client=a", from: "10.0.0.7:1") == writer("vm@@client=a", from: "10.0.0.8:1"))
    }

    @Test func holderOfAttachmentIsTheSameFromEveryAddress() throws {
        #expect(
            try writer("vm@@attachment=1", from: "10.0.0.7:1")
                == writer("vm@@attachment=1,client=a", from: "10.0.0.8:1"))
    }

    @Test func connectionsOfDeviceHaveOneSeatAndSessionsOfTheirOwn() throws {
        let (first, second) = (try writer("vm@@device=a.1", from: ""), try writer("vm@@device=a.2", from: ""))
        #expect(first.seat == second.seat && first != second)
        #expect(try writer("vm@@device=a.1", from: "", level: FormatLevel(rawValue: 10)).connection == nil)
    }

    @Test(arguments: ["attachment=3,wait-for-space", "attachment:3@@wait-for-space"])
    func optionsFollowTheName(_ options: String) throws {
        let name = try ExportName("rbd/vm@snap@@" + options)
        #expect(name.base == "rbd/vm@snap" && name.options.attachment == 3 && name.options.waitsForSpace)
    }

    @Test(arguments: [
        "ro", "attachment", "attachment=0", "attachment=x", "client=a b", "client=", "device=a", "wait-for-space=no",
        "client=a\nb",
    ])
    func unknownOptionIsRefused(_ option: String) {
        #expect(#expect(throws: OpenFailure.self) { try ExportName("vm@@" + option) }?.kind == .invalid)
    }

    @Test func clientIsFoundByNameAddressOrProcess() {
        #expect(["10.0.0.7:40112", "10.0.0.7"].allSatisfy { PeerName.matches("10.0.0.7:40112", $0) })
        #expect(["812", "process 812", "process 812 (qemu)"].allSatisfy { PeerName.matches("process 812 (qemu)", $0) })
        #expect(!PeerName.matches("10.0.0.70:1", "10.0.0.7") && !PeerName.matches("process 8120 (qemu)", "812"))
    }
}
