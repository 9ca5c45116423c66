import ClientTestSupport
import ClusterMap
import Conditions
import Protocol
import Storage
import RADOS
import Testing
import Wire

import RBD

/// An image over the objecter and OSDs in memory.
final class ImageRig: ImageObjects {
    let cluster: MemoryCluster
    let slot: PoolSlot
    var image: Image<ImageRig, Answer>!
    var answers: [Int: ImageOutcome] = [:]
    var events: [String] = []
    private var count = 0
    /// Requests that wait, when `isHolding`.
    var held: [(steps: [ObjectOperation], object: ObjectName, scope: SnapshotScope, token: UInt64)] = []
    var isHolding = false
    /// Simulates other requests waiting for capacity.
    var isUnderPressure = false
    var now: UInt64 = 0

    struct Answer: ImageReply {
        let rig: ImageRig
        let number: Int
        func finish(_ outcome: ImageOutcome) {
            precondition(rig.answers[number] == nil, "operation \(number) answered twice")
            rig.answers[number] = outcome
        }
    }

    convenience init(seed: UInt64, size: UInt64, order: UInt8) {
        self.init(seed: seed, size: size, ImageLayout(order: order))
    }

    init(seed: UInt64, size: UInt64, _ layout: ImageLayout) {
        cluster = MemoryCluster(seed: seed)
        slot = cluster.objecter.open(PoolID(1))!
        let header = ImageHeader(
            size: ByteCount(size), layout: layout, objectPrefix: "rbd_data.1",
            created: Timestamp(seconds: 0, nanoseconds: 0))
        image = Image(ImageInfo(name: "x", id: "1", header: header), cookie: 9, objects: self)
        cluster.onCompleted = { [unowned self] token, reply in
            if token.owner == 1 { image.received(reply, token: token.value) }
        }
        perform([.create(exclusive: true), .setOmap(entries: header.entries)], on: "rbd_header.1")
    }

    func perform(_ steps: [ObjectOperation], on object: String) {
        cluster.objecter.submit(
            steps, on: ObjectName(object), in: slot, token: RequestToken(owner: 0, value: 0))
        cluster.settle()
    }

    func submit(
        _ steps: [ObjectOperation], on object: ObjectName, scope: SnapshotScope, token: UInt64, isUrgent: Bool = false
    ) {
        if isHolding { return held.append((steps, object, scope, token)) }
        cluster.objecter.submit(
            steps, on: object, in: slot, scope: scope, token: RequestToken(owner: 1, value: token),
            isUrgent: isUrgent)
    }

    func submit(
        _ steps: [ObjectOperation], on object: ObjectName, ofLayer layer: Int, scope: SnapshotScope, token: UInt64
    ) {
        submit(steps, on: object, scope: scope, token: token)
    }

    var hasRoom: Bool { !isUnderPressure && cluster.objecter.hasCapacity(in: slot) }

    func sizeChanged(to size: ByteCount) { events.append("size \(size)") }
    func imageRemoved() { events.append("removed") }
    func closed() { events.append("closed") }

    func next() -> Answer {
        count += 1
        return Answer(rig: self, number: count)
    }

    func read(_ offset: UInt64, _ length: Int) -> Int {
        let reply = next()
        image.read(offset: offset, length: length, reply: reply)
        return reply.number
    }

    func write(_ offset: UInt64, _ data: [UInt8]) -> Int {
        let reply = next()
        image.write(offset: offset, data: Bytes(data), reply: reply)
        return reply.number
    }

    func bytes(_ number: Int, count: Int) -> [UInt8]? {
        switch answers[number] {
        case .data(let data): data.array
        case .zeroes: [UInt8](repeating: 0, count: count)
        case .parts(let parts):
            parts.flatMap { part in
                if case .data(let data) = part { data.array } else { [UInt8](repeating: 0, count: part.count) }
            }
        default: nil
        }
    }
}

@Suite struct ImageTests {
    @Test func changeWaitsForAnOverlappingOneOnSeveralObjects() {
        let rig = ImageRig(seed: 1, size: 3 * 4096, order: 12)
        rig.isHolding = true
        let wide = rig.write(4095, [1, 1]), beside = rig.write(0, [3]), over = rig.write(4095, [2])
        let read = rig.read(4095, 1)
        #expect(rig.held.count == 3)
        rig.isHolding = false
        let stuck = rig.held.remove(at: 1)
        for part in rig.held { rig.submit(part.steps, on: part.object, scope: part.scope, token: part.token) }
        rig.cluster.settle()
        #expect(Array(rig.answers.keys) == [beside])
        rig.submit(stuck.steps, on: stuck.object, scope: stuck.scope, token: stuck.token)
        rig.cluster.settle()
        #expect([wide, over, read].map { rig.answers[$0] } == [.done, .done, .data(Bytes([2]))])
    }

    @Test func readAcrossObjectsReturnsHolesAsZeros() {
        let rig = ImageRig(seed: 1, size: 3 * 4096 + 100, order: 12)
        let write = rig.write(5000, [1, 2, 3])
        rig.cluster.settle()
        let inner = rig.read(5001, 2), all = rig.read(0, 3 * 4096 + 100), hole = rig.read(8192, 4196)
        rig.cluster.settle()
        #expect(rig.answers[write] == .done)
        #expect(rig.answers[inner] == .data(Bytes([2, 3])))
        #expect(rig.answers[hole] == .zeroes)
        var expected = [UInt8](repeating: 0, count: 3 * 4096 + 100)
        expected.replaceSubrange(5000..<5003, with: [1, 2, 3])
        let isEqual = rig.bytes(all, count: expected.count) == expected
        #expect(isEqual)
        #expect(rig.cluster.objects.names.filter { $0.hasPrefix("rbd_data") } == ["rbd_data.1.0000000000000001"])
    }

    @Test func rangesAreCheckedAgainstCurrentSize() {
        let rig = ImageRig(seed: 1, size: 1000, order: 12)
        let cases: [(Int, ImageOutcome)] = [
            (rig.read(990, 11), .failed(errno: 22)), (rig.read(UInt64.max, 2), .failed(errno: 22)),
            (rig.read(0, ImageLimits.transfer + 1), .failed(errno: 22)), (rig.read(0, -1), .failed(errno: 22)),
            (rig.write(999, [1, 2]), .failed(errno: 28)), (rig.write(1000, []), .done),
            (rig.write(UInt64.max - 1, [1, 2]), .failed(errno: 28)),
        ]
        for (number, outcome) in cases { #expect(rig.answers[number] == outcome) }
        let discard = rig.next()
        rig.image.discard(offset: 1, length: UInt64.max, reply: discard)
        #expect(rig.answers[discard.number] == .failed(errno: 22))
        rig.perform([.setOmap(entries: [KeyValue(ImageNaming.size, ImageNaming.number(2000))])], on: "rbd_header.1")
        rig.image.renew()
        rig.cluster.settle()
        let later = rig.write(999, [1, 2])
        rig.cluster.settle()
        #expect(rig.answers[later] == .done && rig.events == ["size 2000"])
    }

    /// A shrink trims the image once it is acknowledged, so no write beyond the new end may be in flight.
    @Test func shrinkIsAcknowledgedAfterOlderWritesFinish() {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        rig.isHolding = true
        let older = rig.write(1 << 19, [1])
        let held = rig.held
        rig.isHolding = false
        rig.perform([.setOmap(entries: [KeyValue(ImageNaming.size, ImageNaming.number(4096))])], on: "rbd_header.1")
        rig.image.headerChanged(notification: 70)
        rig.cluster.settle()
        let newer = rig.write(1 << 19, [1])
        #expect(rig.answers[newer] == .failed(errno: 28) && rig.cluster.objects.acknowledged.isEmpty)
        rig.image.received(OperationReply(number: 1, outcome: .done(errno: 0)), token: held[0].token)
        rig.cluster.settle()
        #expect(rig.answers[older] == .done && rig.cluster.objects.acknowledged == [70])
        // Growing need not wait.
        rig.isHolding = true
        _ = rig.write(0, [1])
        rig.isHolding = false
        rig.perform([.setOmap(entries: [KeyValue(ImageNaming.size, ImageNaming.number(8192))])], on: "rbd_header.1")
        rig.image.headerChanged(notification: 71)
        rig.cluster.settle()
        #expect(rig.cluster.objects.acknowledged == [70, 71] && rig.image.size == 8192)
    }

    @Test func discardRemovesWholeObjectsAndZeroesParts() {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        _ = rig.write(0, [UInt8](repeating: 5, count: 5 * 4096))
        rig.cluster.settle()
        let discard = rig.next()
        rig.image.discard(offset: 100, length: 3 * 4096, reply: discard)
        rig.cluster.settle()
        #expect(rig.answers[discard.number] == .done)
        let names = rig.cluster.objects.names.filter { $0.hasPrefix("rbd_data") }
        #expect(names.map { $0.suffix(1) } == ["0", "3", "4"])
        let read = rig.read(0, 5 * 4096)
        rig.cluster.settle()
        let bytes = rig.bytes(read, count: 0)
        #expect(bytes?.prefix(100).allSatisfy { $0 == 5 } == true)
        #expect(bytes?[100..<(100 + 3 * 4096)].allSatisfy { $0 == 0 } == true)
        #expect(bytes?[(100 + 3 * 4096)...].allSatisfy { $0 == 5 } == true)
    }

    @Test func writeZeroesThatKeepsSpaceAllocatesObjects() {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        let zero = rig.next()
        rig.image.writeZeroes(offset: 10, length: 8192, keepsSpace: true, reply: zero)
        rig.cluster.settle()
        #expect(rig.answers[zero.number] == .done)
        #expect(rig.cluster.objects.names.filter { $0.hasPrefix("rbd_data") }.count == 3)
    }

    /// A trim that exceeds the in-flight limit must not reach an object after a later write to it. Writes elsewhere
    /// need not wait.
    @Test func laterWriteDoesNotOvertakeLongTrim() {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        rig.isHolding = true
        let trim = rig.next()
        rig.image.discard(offset: 0, length: 100 * 4096, reply: trim)
        #expect(rig.held.count == ImageLimits.partsInFlight)
        let inside = rig.write(99 * 4096, [7]), behind = rig.write(150 * 4096, [8])
        #expect(rig.held.count == ImageLimits.partsInFlight + 1, "only the write behind goes at once")
        var order: [String] = []
        while !rig.held.isEmpty {
            let first = rig.held.removeFirst()
            order.append("\(first.object) \(first.steps[0].isRemoval ? "remove" : "write")")
            rig.image.received(OperationReply(number: 1, outcome: .done(errno: 0)), token: first.token)
        }
        let last = order.filter { $0.contains(".0000000000000063 ") }.map { $0.split(separator: " ")[1] }
        #expect(last == ["remove", "write"])
        #expect([trim.number, inside, behind].allSatisfy { rig.answers[$0] == .done })
        #expect(rig.image.outstanding == 0)
    }

    /// A small request can zero terabytes. It leaves capacity for other writes, and still finishes.
    @Test(arguments: [true, false]) func largeZeroingLeavesCapacityForOthers(keepsSpace: Bool) {
        let (objects, object) = (UInt64(100), UInt64(1) << 22)
        let rig = ImageRig(seed: 1, size: 16 * objects * object, order: 22)
        rig.isHolding = true
        let answers = (0..<UInt64(16)).map { index in
            let reply = rig.next()
            rig.image.writeZeroes(
                offset: index * objects * object, length: objects * object, keepsSpace: keepsSpace, reply: reply)
            return reply.number
        }
        #expect(rig.held.count == (keepsSpace ? ImageLimits.zerosInFlight >> 22 : 16 * ImageLimits.partsInFlight))
        rig.isUnderPressure = true
        var done: UInt64 = 0
        while !rig.held.isEmpty {
            let first = rig.held.removeFirst()
            rig.image.received(OperationReply(number: 1, outcome: .done(errno: 0)), token: first.token)
            done += 1
            if done == 1500 {
                #expect(rig.held.count == (keepsSpace ? 1 : ImageLimits.trimsInFlight), "nothing is left for others")
            }
        }
        #expect(done == 16 * objects && rig.image.outstanding == 0)
        #expect(answers.allSatisfy { rig.answers[$0] == .done })
    }

    @Test func removedPoolGivesErrorsInsteadOfHoles() {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        rig.cluster.changeMap { $0.pools = [:] }
        rig.cluster.settle()
        let read = rig.read(0, 10), write = rig.write(0, [1]), long = rig.read(0, 1 << 20)
        let trim = rig.next()
        rig.image.discard(offset: 0, length: 1 << 20, reply: trim)
        for number in [read, write, long, trim.number] { #expect(rig.answers[number] == .failed(errno: 5)) }
    }

    @Test func watchIsRegisteredRenewedAndRemoved() {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        // Opening leaves this record. A rollback must not blocklist a client that has closed the image, because it may
        // have others open.
        let handleRecord = KeyValue(ImageNaming.openHandleKey(9), ImageNaming.number(7))
        rig.perform([.setOmap(entries: [handleRecord])], on: "rbd_header.1")
        rig.image.renew()
        rig.image.renew()
        rig.cluster.settle()
        #expect(rig.cluster.objects.object("rbd_header.1")?.watchers.map(\.cookie) == [9])
        rig.image.renew()
        rig.image.close()
        rig.cluster.settle()
        #expect(rig.cluster.objects.object("rbd_header.1")?.watchers == [])
        #expect(rig.cluster.objects.object("rbd_header.1")?.omap[handleRecord.key] == nil)
        #expect(rig.events == ["closed"])
    }

    /// A renewal reads the header only if it was changed, by any release.
    @Test func idleImageDoesNotReadHeader() {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        for _ in 0..<2 {
            rig.image.renew()
            rig.cluster.settle()
        }
        let executed = rig.cluster.executed.count
        rig.image.keepWatch()
        rig.cluster.settle()
        #expect(rig.cluster.executed.count == executed + 1)
        rig.perform([.setOmap(entries: [KeyValue(ImageNaming.size, ImageNaming.number(4096))])], on: "rbd_header.1")
        rig.image.keepWatch()
        rig.cluster.settle()
        #expect(rig.events == ["size 4096"] && rig.cluster.executed.count == executed + 4)
    }

    /// Requests to inactive PGs fill the in-flight limit. The watch must still be renewed.
    @Test func watchIsRenewedWhileDataRequestsWait() {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        let groups = rig.cluster.newest.pools[PoolID(1)]!.groupCount
        let serving = Pool.stableModulo(MemoryMap.hash(of: ObjectName("rbd_header.1")), groups)
        rig.cluster.changeMap { map in
            for seed in 0..<groups where seed != serving { map.acting[seed] = [] }
        }
        rig.cluster.settle()
        for number in 0..<UInt64(2 * ClientLimits.requestsInFlight) { _ = rig.write(number % 256 * 4096, [1]) }
        rig.cluster.settle()
        #expect(!rig.cluster.objecter.hasCapacity(in: rig.slot))
        rig.image.renew()
        rig.cluster.settle()
        #expect(rig.cluster.objects.object("rbd_header.1")?.watchers.map(\.cookie) == [9])
    }

    /// An unresponsive pool has no urgent capacity left either when the image is closed.
    @Test func watchIsRemovedWhenPoolRecovers() {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        rig.image.renew()
        rig.cluster.settle()
        let acting = rig.cluster.newest.acting
        rig.cluster.changeMap { $0.acting = $0.acting.mapValues { _ in [] } }
        rig.cluster.settle()
        for number in 0..<ClientLimits.requestsInFlight + ClientLimits.urgentRequests {
            rig.cluster.objecter.submit(
                [.stat], on: ObjectName("other"), in: rig.slot, token: RequestToken(owner: 0, value: UInt64(number)),
                isUrgent: true)
        }
        rig.image.close()
        #expect(rig.events.isEmpty)
        rig.cluster.changeMap { $0.acting = acting }
        rig.cluster.settle()
        #expect(rig.events == ["closed"])
        #expect(rig.cluster.objects.object("rbd_header.1")?.watchers == [])
    }

    /// Closing does not wait forever. The open-handle record must still be removed, or a resize would blocklist this client
    /// instance.
    @Test func watchIsRemovedAfterAbandonedClose() {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        let handleRecord = KeyValue(ImageNaming.openHandleKey(9), ImageNaming.number(7))
        rig.perform([.setOmap(entries: [handleRecord])], on: "rbd_header.1")
        let acting = rig.cluster.newest.acting
        rig.cluster.changeMap { $0.acting = $0.acting.mapValues { _ in [] } }
        rig.cluster.settle()
        rig.image.renew()
        rig.image.close()
        rig.image.abandon()
        rig.cluster.onCompleted = { _, _ in }
        rig.cluster.changeMap { $0.acting = acting }
        rig.cluster.settle()
        #expect(rig.cluster.objects.object("rbd_header.1")?.omap[handleRecord.key] == nil)
        #expect(rig.cluster.objects.object("rbd_header.1")?.watchers == [])
    }

    @Test(arguments: [true, false]) func removedImageFailsLaterRequests(isMarked: Bool) {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        if isMarked {
            rig.perform([.setOmap(entries: [KeyValue(ImageNaming.removing, Bytes("1"))])], on: "rbd_header.1")
        } else {
            rig.perform([.remove], on: "rbd_header.1")
        }
        rig.image.renew()
        rig.cluster.settle()
        let write = rig.write(0, [1]), flush = rig.next()
        rig.image.flush(reply: flush)
        #expect(rig.answers[write] == .failed(errno: 2) && rig.answers[flush.number] == .failed(errno: 2))
        rig.image.close()
        rig.cluster.settle()
        #expect(rig.events == ["removed", "closed"])
        let watchers = rig.cluster.objects.object("rbd_header.1")?.watchers ?? []
        #expect(watchers.isEmpty, "a watch is left")
    }

    /// A gateway whose watch expired must not write into a rollback that has started since.
    @Test func rollbackInProgressFailsLaterRequests() {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        let mark = KeyValue(ImageNaming.rollingBack, ImageNaming.number(1))
        rig.perform([.setOmap(entries: [mark])], on: "rbd_header.1")
        rig.image.renew()
        rig.cluster.settle()
        let write = rig.write(0, [1])
        #expect(rig.answers[write] == .failed(errno: 2) && rig.events == ["removed"])
    }

    /// A rollback also stops the unsubmitted parts of a long request, and the requests queued behind it.
    @Test func rollbackAbortsLongRequest() {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        _ = rig.write(0, [UInt8](repeating: 5, count: 200 * 4096))
        rig.cluster.settle()
        rig.isHolding = true
        let trim = rig.next()
        rig.image.discard(offset: 0, length: 200 * 4096, reply: trim)
        let behind = rig.write(199 * 4096, [7])
        let held = rig.held
        #expect(held.count == ImageLimits.partsInFlight)
        rig.isHolding = false
        let mark = KeyValue(ImageNaming.rollingBack, ImageNaming.number(1))
        rig.perform([.setOmap(entries: [mark])], on: "rbd_header.1")
        rig.image.renew()
        rig.cluster.settle()
        #expect(rig.events == ["removed"])
        for part in held { rig.submit(part.steps, on: part.object, scope: part.scope, token: part.token) }
        rig.cluster.settle()
        let left = rig.cluster.objects.names.filter { $0.hasPrefix("rbd_data") }
        #expect(left.count == 200 - ImageLimits.partsInFlight, "parts were submitted after the rollback was seen")
        #expect([trim.number, behind].allSatisfy { rig.answers[$0] == .failed(errno: 2) })
        #expect(rig.image.outstanding == 0)
    }

    /// A gateway that returns after the rollback finds no mark, but must still stop.
    @Test func completedRollbackFailsStaleClient() async throws {
        let bench = ImageBench()
        let id = try await bench.images.create("x", size: ByteCount(1 << 20), options: ImageOptions(order: 12)).id
        try await bench.images.createSnapshot("one", of: "x")
        var seen: Set<Bytes?> = [nil]
        for _ in 0..<2 {
            let opened = try await bench.images.info("x")
            try await bench.images.rollBack("x", to: "one")
            let header = try #require(bench.pool.objects.object("rbd_header.\(id)")).omap
            #expect(header[ImageNaming.rollingBack] == nil)
            let isNew = seen.insert(header[ImageNaming.lastRollback]).inserted
            #expect(isNew, "two rollbacks look the same")

            let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
            rig.perform([.setOmap(entries: header.map { KeyValue($0.key, $0.value) })], on: "rbd_header.1")
            let now = try await bench.images.info("x")
            for (info, snapshot, events) in [
                (opened, nil, ["removed"]), (now, nil, []), (opened, opened.header.snapshots[0], []),
            ] as [(ImageInfo, ImageSnapshot?, [String])] {
                rig.events = []
                let there = ImageInfo(name: "x", id: "1", header: info.header)
                rig.image = Image(there, cookie: 9, snapshot: snapshot, objects: rig)
                rig.image.renew()
                rig.cluster.settle()
                #expect(rig.events == events)
            }
        }
    }

    /// Compares random, concurrent, overlapping requests with a byte array. Requests execute in call order, so the
    /// array is updated at the call.
    @Test(.whenOptimised, arguments: testSeeds(6)) func randomRequestsMatchFlatArrayModel(seed: UInt64) {
        for disturbs in [false, true] {
            let size = 400 * 4096 + 77
            let rig = ImageRig(seed: seed, size: UInt64(size), order: 12)
            var model = [UInt8](repeating: 0, count: size)
            var expected: [Int: [UInt8]] = [:]
            for round in 0..<150 {
                let offset = Int(rig.cluster.generator.next() % UInt64(size))
                let isLong = rig.cluster.generator.oneIn(10)
                let length = min(size - offset, 1 + Int(rig.cluster.generator.next() % (isLong ? 900_000 : 20_000)))
                let range = offset..<offset + length
                switch rig.cluster.generator.next() % 5 {
                case 0, 1:
                    let data = (0..<length).map { UInt8(truncatingIfNeeded: $0 + round + 1) }
                    _ = rig.write(UInt64(offset), data)
                    model.replaceSubrange(range, with: data)
                case 2:
                    rig.image.discard(offset: UInt64(offset), length: UInt64(length), reply: rig.next())
                    model.replaceSubrange(range, with: repeatElement(0, count: length))
                case 3:
                    rig.image.writeZeroes(
                        offset: UInt64(offset), length: UInt64(length), keepsSpace: rig.cluster.generator.oneIn(2),
                        reply: rig.next())
                    model.replaceSubrange(range, with: repeatElement(0, count: length))
                default:
                    // A resent read may see later writes, so compare reads only if nothing is resent.
                    if !disturbs { expected[rig.read(UInt64(offset), length)] = Array(model[range]) }
                }
                for _ in 0..<rig.cluster.generator.next() % 12 { _ = rig.cluster.step() }
                if disturbs, rig.cluster.generator.oneIn(6) { rig.cluster.injectFault() }
                if rig.cluster.generator.oneIn(20) { rig.image.renew() }
            }
            rig.cluster.heal()
            rig.cluster.settle()
            expected[rig.read(0, size)] = model
            rig.cluster.settle()
            #expect(rig.image.outstanding == 0, "seed \(seed)")
            for (number, bytes) in expected {
                let isEqual = rig.bytes(number, count: bytes.count) == bytes
                #expect(isEqual, "seed \(seed), read \(number), disturbed: \(disturbs)")
            }
            for (number, outcome) in rig.answers {
                if case .failed(let errno) = outcome { Issue.record("seed \(seed): \(number) failed with \(errno)") }
            }
        }
    }
}

extension ObjectOperation {
    fileprivate var isRemoval: Bool { if case .remove = self { true } else { false } }
}
