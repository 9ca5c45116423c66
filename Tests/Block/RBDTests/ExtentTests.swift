import ClientTestSupport
import Protocol
import RADOS
import Testing
import Wire

import RBD

/// Extent queries: where an image has data, and what has changed.
@Suite struct ExtentTests {
    private func ask(
        _ rig: ImageRig, _ offset: UInt64, _ length: UInt64, isOne: Bool = false, _ query: ImageQuery = .hasData
    ) -> [ImageExtent]? {
        let reply = rig.next()
        rig.image.ask(query, offset: offset, length: length, isOne: isOne, reply: reply)
        rig.cluster.settle()
        guard case .extents(let extents)? = rig.answers[reply.number] else { return nil }
        return extents
    }

    private func has(_ length: UInt64) -> ImageExtent { ImageExtent(length: length, isSo: true) }
    private func hole(_ length: UInt64) -> ImageExtent { ImageExtent(length: length, isSo: false) }

    @Test func holesBetweenAndInsideObjectsAreReported() {
        let rig = ImageRig(seed: 1, size: 10 << 16, order: 16)
        _ = rig.write(65_536 + 8192, [UInt8](repeating: 1, count: 4096))
        _ = rig.write(3 * 65_536, [UInt8](repeating: 1, count: 2 * 65_536))
        rig.cluster.settle()
        #expect(
            ask(rig, 0, 10 << 16) == [
                hole(65_536 + 8192), has(4096), hole(65_536 + 53_248), has(131_072), hole(327_680),
            ])
        #expect(ask(rig, 65_536 + 8000, 300) == [hole(192), has(108)])
        #expect(ask(rig, 9 << 16, 1 << 16) == [hole(1 << 16)])
        #expect(ask(rig, 9 << 16, 1 + 1 << 16) == nil, "past the end")
    }

    @Test func readReturnsHolesAsZeroParts() {
        let rig = ImageRig(seed: 1, size: 10 << 16, order: 16)
        _ = rig.write(65_536, [1, 2, 3])
        rig.cluster.settle()
        let read = rig.read(65_000, 200_000)
        rig.cluster.settle()
        #expect(rig.answers[read] == .parts([.zeroes(536), .data(Bytes([1, 2, 3])), .zeroes(199_461)]))
    }

    /// A query for the first extent must not scan the whole image.
    @Test func firstExtentQueryStopsEarly() {
        let rig = ImageRig(seed: 1, size: 1000 << 12, order: 12)
        _ = rig.write(0, [UInt8](repeating: 1, count: 4096))
        _ = rig.write(100 << 12, [UInt8](repeating: 1, count: 4096))
        rig.cluster.settle()
        rig.isHolding = true
        let reply = rig.next()
        rig.image.ask(.hasData, offset: 0, length: 1000 << 12, isOne: true, reply: reply)
        #expect(rig.held.count == 1)
        rig.isHolding = false
        let first = rig.held.removeFirst()
        rig.submit(first.steps, on: first.object, scope: first.scope, token: first.token)
        rig.cluster.settle()
        guard case .extents(let extents)? = rig.answers[reply.number] else {
            Issue.record("\(String(describing: rig.answers[reply.number]))")
            return
        }
        #expect(extents.first == has(4096) && extents.count == 2 && extents[1].length <= 2 << 12)
        let long = ask(rig, 4096, 999 << 12, isOne: true)
        #expect(long?.first == hole(99 << 12) && (long?.count ?? 0) >= 2, "\(long ?? [])")
    }

    @Test func extentQueryDoesNotDelayWrites() {
        let rig = ImageRig(seed: 1, size: 1 << 30, order: 12)
        rig.isHolding = true
        let reply = rig.next()
        rig.image.ask(.hasData, offset: 0, length: 1 << 30, isOne: false, reply: reply)
        let asked = rig.held.count
        #expect(asked == ImageLimits.partsInFlight)
        _ = rig.write(5000 << 12, [1])
        #expect(rig.held.count == asked + 1, "a write behind what was asked so far goes at once")
    }

    @Test func extentReplyCoversLimitedObjectCount() {
        let rig = ImageRig(seed: 1, size: 1 << 40, order: 12)
        let extents = ask(rig, 100, (1 << 40) - 100)
        #expect(extents == [hole(ImageLimits.mappedObjects << 12 - 100)])
    }

    /// A fragmented image is reported one part at a time, and little more than that part is queried.
    @Test func extentReplyIsTruncatedForFragmentedImage() {
        let object = UInt64(1) << 22
        let rig = ImageRig(seed: 1, size: 1000 * object, order: 22)
        let pieces = (0..<UInt64(512)).map { piece in piece * 8192..<piece * 8192 + 4096 }
        let outputs = [Bytes.empty, ObjectExtents.encode(pieces)]
        rig.isHolding = true
        let reply = rig.next()
        rig.image.ask(.hasData, offset: 0, length: 1000 * object, isOne: false, reply: reply)
        var asked: UInt64 = 0
        while !rig.held.isEmpty {
            let first = rig.held.removeFirst()
            asked += 1
            rig.image.received(
                OperationReply(number: 1, outcome: .done(errno: 0), outputs: outputs), token: first.token)
        }
        guard case .extents(let extents)? = rig.answers[reply.number] else {
            Issue.record("\(String(describing: rig.answers[reply.number]))")
            return
        }
        #expect(asked < 200 && extents.count == Int(asked) * 1024)
        #expect(extents.reduce(0) { $0 + $1.length } == asked * object)
    }

    /// Removing a snapshot removes its object versions, and the remaining ones would show no change.
    @Test func diffSinceRemovedSnapshotFails() {
        let rig = ImageRig(seed: 1, size: 4 << 12, order: 12)
        rig.isHolding = true
        let reply = rig.next()
        rig.image.ask(.hasChanged(since: SnapID(3)), offset: 0, length: 4096, isOne: false, reply: reply)
        // OSDs reject requests at a removed snapshot.
        #expect(rig.held.map { $0.scope } == [SnapshotScope(snap: SnapID(3))])
        let stale: Int32 = 116
        for request in rig.held {
            rig.image.received(OperationReply(number: 1, outcome: .done(errno: stale)), token: request.token)
        }
        #expect(rig.answers[reply.number] == .failed(errno: stale))
    }

    /// An OSD of an older release rejects the query as unsupported.
    @Test func unsupportedExtentQueryCountsAsData() {
        let rig = ImageRig(seed: 1, size: 4 << 12, order: 12)
        _ = rig.write(4096, [1])
        rig.cluster.settle()
        rig.isHolding = true
        let reply = rig.next()
        rig.image.ask(.hasData, offset: 0, length: 4 << 12, isOne: false, reply: reply)
        for (number, request) in rig.held.enumerated() {
            let errno: Int32 = number == 1 ? Errno.notSupported : Errno.noEntry
            rig.image.received(OperationReply(number: 1, outcome: .done(errno: errno)), token: request.token)
        }
        #expect(rig.answers[reply.number] == .extents([hole(4096), has(4096), hole(8192)]))
    }
}
