import CephClasses
import CephWire
import ImageFormat
import OSD
import ObjectClass
import Protocol
import Simulation
import Storage
import Testing
import Wire

/// Requests to an OSD in Ceph's protocol.
@Suite struct CephRequestTests {
    private func write(_ text: String) -> CephOperation { CephOperation(.writeFull, input: Bytes(text)) }
    private func append(_ text: String) -> CephOperation {
        CephOperation(.append, (0, UInt64(text.utf8.count), 0, 0), input: Bytes(text))
    }
    private let read = CephOperation(.read, (0, 100, 0, 0))

    @Test func objectsAreWrittenAndRead() throws {
        let peers = try CephPeers()
        #expect(try peers.forward("a", [read]).result == -Errno.noEntry)
        #expect(try peers.forward("a", [write("some data")]).result == 0)
        let answer = try peers.forward("a", [CephOperation(.stat), read])
        #expect(answer.result == 0 && answer.outputs.map(\.count) == [16, 9])
        #expect(String(answer.outputs[1]) == "some data")
    }

    @Test func resentRequestIsAppliedOnce() throws {
        let peers = try CephPeers()
        var request = peers.request("a", [append("x")])
        try peers.send(request)
        request.attempt = 1
        try peers.send(request)
        #expect(peers.answers[request.tid]?.map(\.attempt) == [0, 1])
        #expect(try String(peers.forward("a", [read]).outputs[0]) == "x")
        // Another client may use the same transaction id.
        try peers.send(request, from: CephPeers.second)
        #expect(try String(peers.forward("a", [read]).outputs[0]) == "xx")
    }

    @Test func requestOfOlderIntervalIsNotAnswered() throws {
        let peers = try CephPeers()
        var request = peers.request("a", [append("x")])
        peers.beginAnew()
        try peers.send(request)
        #expect(peers.answers[request.tid] == nil && peers.overdue().isEmpty)
        #expect(!peers.osd.passes { false })
        #expect(peers.overdue() == [CephPeers.first])
        (request.attempt, request.epoch) = (1, peers.history.newest)
        try peers.send(request)
        #expect(peers.answers[request.tid]?.map(\.result) == [0] && peers.overdue().isEmpty)
    }

    @Test func requestWaitingLongForItsMapIsAnswered() throws {
        let peers = try CephPeers()
        var request = peers.request("a", [append("x")])
        request.epoch = Epoch(peers.history.newest.rawValue + 1)
        try peers.send(request)
        for _ in 0..<50 {
            peers.osd.tick()
            #expect(peers.overdue(leading: false).isEmpty)
        }
        #expect(peers.answers[request.tid] == nil)
        peers.setQuota(isReached: false)
        #expect(peers.osd.passes { peers.answers[request.tid]?.map(\.result) == [0] })
    }

    private static let header = "rbd_header.1"

    /// Calls a method on the image's exclusive lock, as librbd does.
    private func lock(_ method: String, _ client: SessionID, _ peers: CephPeers) throws -> Int32 {
        try peers.call(Self.header, "lock", method, from: client) { w in
            w.versioned(1) { w in
                w.writeString("rbd_lock")
                if method == "lock" { w.writeU8(1) }
                w.writeString("auto 1")
                guard method == "lock" else { return }
                w.writeString("internal")
                w.writeString("")
                w.writeU64(0)
                w.writeU8(0)
            }
        }.result
    }

    @Test func imageHasOneWriter() throws {
        let peers = try CephPeers()
        try peers.createImage(Self.header)
        let size = try peers.call(Self.header, "rbd", "get_size") { $0.writeU64(SnapID.head.rawValue) }
        let expected = Bytes.encoding { w in
            w.writeU8(22)
            w.writeU64(1 << 30)
        }
        #expect(size.outputs == [expected])
        #expect(try lock("lock", CephPeers.first, peers) == 0)
        #expect(try lock("lock", CephPeers.second, peers) == -Errno.busy)
        #expect(try lock("unlock", CephPeers.second, peers) == -Errno.noEntry)
        #expect(try lock("unlock", CephPeers.first, peers) == 0)
        #expect(try lock("lock", CephPeers.second, peers) == 0)
    }

    /// Writes of a gateway that was cut off may still arrive. So its lock has to be broken, which librbd does only
    /// after it has blocklisted the holder.
    @Test func lockOfDeadWriterMustBeBrokenFirst() throws {
        let peers = try CephPeers()
        try peers.createImage(Self.header)
        let opener = OpenHandleRecord(client: 999, mayHaveWritten: true, peers: [])
        let entries = Bytes.encoding { w in
            w.writeArray([KeyValue(ImageNaming.openHandleKey(5), opener.encoded)]) { w, entry in
                w.writeBytes(entry.key)
                w.writeBytes(entry.value)
            }
        }
        #expect(try peers.forward(Self.header, [CephOperation(.setOmapValues, input: entries)]).result == 0)
        #expect(try lock("lock", CephPeers.first, peers) == -Errno.busy)
        let broken = try peers.call(Self.header, "lock", "break_lock") { w in
            w.versioned(1) { w in
                w.writeString("rbd_lock")
                CephEntity(.client, 999).encode(into: &w)
                w.writeString("auto 5")
            }
        }
        #expect(broken.result == 0)
        #expect(try lock("lock", CephPeers.first, peers) == 0)
    }

    @Test func unsupportedFeaturesAreDroppedOrRefused() throws {
        let peers = try CephPeers()
        func create(_ id: Int, _ features: UInt64) throws -> Int32 {
            try peers.call("rbd_header.\(id)", "rbd", "create") { w in
                w.writeU64(1 << 30)
                w.writeU8(22)
                w.writeU64(features)
                w.writeString("rbd_data.\(id)")
            }.result
        }
        #expect(try create(1, 0x3d) == 0)
        let features = try peers.call("rbd_header.1", "rbd", "get_features") { $0.writeU64(SnapID.head.rawValue) }
        #expect(features.outputs[0][0..<8] == .encoding { $0.writeU64(0x25) })
        // Journaling.
        #expect(try create(2, 0x45) == -Errno.notImplemented)
    }

    @Test func namespacesAreAddedClosedAndRemoved() throws {
        let peers = try CephPeers()
        func name(_ method: String) throws -> Int32 {
            try peers.call("rbd_namespace", "rbd", method) { $0.writeString("a") }.result
        }
        #expect(try name("namespace_add") == 0)
        #expect(try name("namespace_add") == -Errno.exists)
        #expect(try name("namespace_remove") == 0)
        #expect(try name("namespace_remove") == -Errno.noEntry)

        func directory(_ method: String, _ state: UInt8) throws -> Int32 {
            try peers.call("rbd_directory", "rbd", method) { $0.writeU8(state) }.result
        }
        func image(_ method: String) throws -> Int32 {
            try peers.call("rbd_directory", "rbd", method) { w in
                w.writeString("disk")
                w.writeString("1")
            }.result
        }
        #expect(try directory("dir_state_assert", 0) == -Errno.noEntry)
        #expect(try directory("dir_state_set", 0) == 0)
        #expect(try directory("dir_state_assert", 0) == 0)
        #expect(try image("dir_add_image") == 0)
        #expect(try directory("dir_state_set", 1) == -Errno.busy)
        #expect(try image("dir_remove_image") == 0)
        #expect(try directory("dir_state_set", 1) == 0)
        #expect(try directory("dir_state_assert", 0) == -Errno.noEntry)
        #expect(try image("dir_add_image") == -Errno.busy)
    }

    /// Nacre's clones own individual blocks. A client that does not know this must not read missing blocks as zeros.
    @Test func readOfPartlyCopiedUpRangeIsRefused() throws {
        let peers = try CephPeers(), name = ObjectName("rbd_data.1.0"), pool = peers.pool
        let object = ObjectID(pool: pool.id, hash: pool.hash(of: name), name: name)
        let own = OperationRequest(
            id: RequestID(client: 5, number: 1), epoch: peers.history.newest, group: pool.group(ofHash: object.hash),
            object: object,
            steps: [BlockOwnership.take(4096..<8192), .write(offset: 4096, data: Bytes(repeating: 1, count: 4096))])
        peers.osd.receive(own, from: LoneOSD.clients[0])
        peers.osd.settle()
        func read(_ offset: UInt64, _ length: UInt64) throws -> Int32 {
            try peers.forward(name.description, [CephOperation(.sparseRead, (offset, length, 0, 0))]).result
        }
        #expect(try read(4096, 4096) == 0)
        #expect(try read(0, 4096) == -Errno.noEntry)
        #expect(try read(0, 8192) == -Errno.notSupported)
        let listing = peers.request(name.description, [CephOperation(.listSnaps)])
        try peers.send(listing)
        try peers.endLookup(with: .proceed)
        #expect(peers.answers[listing.tid]?.map(\.result) == [-Errno.notSupported])
    }

    @Test func watchersAreNotified() throws {
        let peers = try CephPeers()
        _ = try peers.forward("a", [write("")])
        let watch = CephOperation(.watch, (9, 0, 3 | 30 << 40, 0))
        #expect(try peers.forward("a", [watch]).result == 0)
        let renewal = CephOperation(.watch, (9, 0, 7 | 30 << 40, 0))
        #expect(try peers.forward("a", [renewal]).result == 0)
        #expect(try peers.forward("a", [renewal], from: CephPeers.second).result == -Errno.notConnected)
        let notify = peers.request(
            "a",
            [
                CephOperation(
                    .notify, (77, 0, 0, 0),
                    input: .encoding { w in
                        w.writeU32(1)
                        w.writeU32(10)
                        w.writeBytes(Bytes("news"))
                    })
            ])
        try peers.send(notify, from: CephPeers.second)
        #expect(peers.events == [1])
        // The watcher does not acknowledge.
        #expect(peers.osd.passes { peers.events == [1, 2] })
    }

    /// Every request gets a reply, and the OSD keeps running.
    @Test(arguments: 1...4 as ClosedRange<UInt64>) func randomRequestsAreAnswered(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let peers = try CephPeers()
        let codes = (0...UInt16.max).compactMap { CephOperation.Code(rawValue: $0) }
        let methods = CephClasses.all.names.filter { $0.className.hasPrefix("ceph.") }
        #expect(codes.count > 30 && methods.count > 60)
        let objects = ["rbd_header.1", "rbd_data.1.0", "rbd_id.a", "rbd_directory", "rbd_children", "x"]
        // A valid length must fit into this small store.
        let numbers: [UInt64] = [0, 1, 4, 22, 4096, 1 << 22, 1 << 28, 1 << 32, 1 << 62, 1 << 63, .max - 1, .max]
        func input() -> Bytes {
            .encoding { w in
                for _ in 0..<Int.random(in: 0...5, using: &random) {
                    switch Int.random(in: 0..<6, using: &random) {
                    case 0: w.writeU64(numbers.randomElement(using: &random) ?? 0)
                    case 1: w.writeString(["a", "rbd_lock", "1", "snap", ""].randomElement(using: &random) ?? "")
                    case 2: w.writeU8(UInt8.random(in: 0...2, using: &random))
                    case 3: w.versioned(1) { $0.writeString("rbd_lock") }
                    case 4: w.writeU32(UInt32.random(in: 0...3, using: &random))
                    default: w.writeU64(UInt64.random(in: 0...5, using: &random))
                    }
                }
            }
        }
        var done = 0
        for _ in 0..<1000 {
            let operations = (0..<Int.random(in: 1...3, using: &random)).map { _ in
                let code = codes.randomElement(using: &random) ?? .read
                var data = input()
                var values = (UInt64(0), UInt64(0), UInt64(0), UInt32(0))
                values.0 = numbers.randomElement(using: &random) ?? 0
                values.1 = Bool.random(using: &random) ? UInt64(data.count) : numbers.randomElement(using: &random) ?? 0
                values.2 = UInt64.random(in: 0...8, using: &random)
                if code == .call, let (className, method) = methods.randomElement(using: &random) {
                    let name = className.dropFirst("ceph.".count)
                    values.0 = UInt64(name.utf8.count) | UInt64(method.utf8.count) << 8
                    data = Bytes(Array((name + method).utf8) + data.array)
                }
                return CephOperation(code, values, input: data)
            }
            let object = objects.randomElement(using: &random) ?? "x"
            let session = Bool.random(using: &random) ? CephPeers.first : CephPeers.second
            let request = peers.request(object, operations)
            // A malformed request closes the connection.
            do { try peers.send(request, from: session) } catch is WireError { continue }
            if !peers.lookups.isEmpty { try peers.endLookup(with: .failed(Errno.noEntry)) }
            if peers.answers[request.tid] == nil { #expect(peers.osd.passes { peers.answers[request.tid] != nil }) }
            if peers.answers[request.tid]?.last?.result ?? -1 >= 0 { done += 1 }
        }
        #expect(done > 20)
        #expect(try peers.forward("y", [write("z"), read]).result == 0)
    }
}
