import Protocol
import RADOS
import RBD
import Storage
import Testing
import Wire

/// Changes of a mirrored image that wait for a vote.
@Suite struct ParkedChangeTests {
    private final class Session: ImageObjects, ImageReply {
        var lastToken: UInt64 = 0
        var outcome: ImageOutcome?
        var hasRoom: Bool { true }

        func submit(
            _ steps: [ObjectOperation], on object: ObjectName, scope: SnapshotScope, token: UInt64, isUrgent: Bool
        ) { lastToken = token }
        func submit(
            _ steps: [ObjectOperation], on object: ObjectName, ofLayer layer: Int, scope: SnapshotScope, token: UInt64
        ) {}
        func sizeChanged(to size: ByteCount) {}
        func imageRemoved() {}
        func closed() {}
        func reopen() {}
        func askVoters() -> Bool { true }
        func finish(_ outcome: ImageOutcome) { self.outcome = outcome }
    }

    @Test func changeFailsIfReopeningFailsAfterTheLastVote() {
        var header = ImageHeader(
            size: ByteCount(4096), layout: ImageLayout(order: 12), objectPrefix: "rbd_data.1",
            created: Timestamp(seconds: 0, nanoseconds: 0))
        header.mirror = ImageMirror(globalID: UniqueID(high: 1, low: 1), role: .primary, term: 1)
        let session = Session()
        let image = Image<Session, Session>(ImageInfo(name: "x", id: "1", header: header), cookie: 9, objects: session)
        image.allowReopening()
        image.write(offset: 0, data: Bytes([1]), reply: session)
        image.renew()
        let refusal = OperationReply(number: 1, outcome: .done(errno: Errno.blocklisted), outputs: [])
        image.received(refusal, token: session.lastToken)
        image.voted(.granted)
        #expect(session.outcome == nil)
        image.failReopening()
        #expect(session.outcome == .failed(errno: Errno.blocklisted))
        image.checkInvariants()
    }
}
