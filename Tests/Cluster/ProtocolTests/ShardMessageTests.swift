import ClusterMap
import Protocol
import Storage
import Testing
import Wire

@Suite struct ShardMessageTests {
    private static let object = ObjectID(pool: PoolID(3), hash: 7, name: ObjectName("o"))
    private static let base = BaseID(rawValue: 0x9_0000_0200)
    private static let shard = ShardID(object, base, position: 15)
    private static let partial = ShardID(object, base, position: 2, isPartial: true)

    private static func put(_ change: (inout ShardPut) -> Void) -> ShardRequest {
        var put = ShardPut(shard, source: partial, purpose: .rebuild, chunkSize: 8)
        put.chunks = [.init(stripe: 1, data: Bytes("12345678")), .init(stripe: ShardLimits.stripes - 1, data: .empty)]
        put.checksums = [(1, [5, 0, 7])]
        change(&put)
        return .put(put)
    }

    /// One sample of every message.
    static var samples: [ShardMessage] {
        let requests: [ShardRequest] = [
            put { _ in }, put { ($0.source, $0.purpose) = (nil, .write) }, put { $0.purpose = .reclaim },
            put { $0.purpose = .overwrite },
            put { $0.purpose = .move }, put { $0.origins = [(1, base)] },
            .get(shard, offset: 3, length: ShardLimits.read),
            .check(shard, readsData: true),
            .list(after: nil, limit: 1), .list(after: object, limit: Int(PGLimits.scan)), .drop([shard, partial]),
            .namedBases([object]), .compare(shard, with: base),
        ]
        let replies: [ShardReply] = [
            .done, .absent, .unreadable, .noSpace, .data(Bytes("data")), .checksums(Bytes("sums")),
            .listed([shard, partial], hasMore: true), .bases([base]), .differences([0..<4096]),
        ]
        return requests.map { .request(4, $0) } + replies.map { .reply(.max, $0) } + [.stray]
    }

    private func encoded(_ message: ShardMessage) -> Bytes {
        Message.group(PGMessage(group: PGID(pool: PoolID(3), seed: 1), interval: Epoch(9), body: .shards(message)))
            .encoded.joined
    }

    @Test(arguments: [[], [0, 5], [20_000, 7, 4096, 30_000], [Int](repeating: 20_000, count: Payload.mostRuns + 3)])
    func replyInPiecesIsEncodedLikeAWholeOne(lengths: [Int]) {
        let pieces = lengths.enumerated().map { Bytes(repeating: UInt8($0 + 1), count: $1) }
        var reply = OperationReply(number: 5, outcome: .done(errno: 0), version: Version(epoch: Epoch(2), counter: 3))
        let payload = Message.encoded(reply, output: pieces)
        reply.outputs = [Bytes(pieces.flatMap(\.array))]
        #expect(payload.joined == Message.operationReply(reply).encoded.joined)
        #expect(Bytes(joining: pieces) == reply.outputs[0])
    }

    @Test func everyFieldArrives() throws {
        for sample in Self.samples {
            guard case .group(let message) = try Message(decoding: encoded(sample)),
                case .shards(let copy) = message.body
            else {
                Issue.record("\(sample) arrives as another message")
                continue
            }
            #expect("\(copy)" == "\(sample)")
        }
    }

    @Test func truncatedMessagesAreRejected() {
        for bytes in Self.samples.map(encoded) {
            for count in 0..<bytes.count { #expect(throws: WireError.self) { try Message(decoding: bytes[0..<count]) } }
        }
    }

    @Test func valuesBeyondTheLimitsAreRejected() {
        let requests: [ShardRequest] = [
            Self.put { $0.chunkSize = 0 }, Self.put { $0.chunkSize = ErasureScheme.chunkSize + 1 },
            Self.put { $0.chunks[0].data = Bytes("123456789") }, Self.put { $0.chunks[0].stripe = ShardLimits.stripes },
            Self.put { $0.checksums[0].stripe = ShardLimits.stripes },
            Self.put { $0.checksums[0].sums = Array(0...UInt32(ErasureScheme.maxPositions)) },
            .get(Self.shard, offset: 0, length: 0), .get(Self.shard, offset: 0, length: ShardLimits.read + 1),
            .get(Self.shard, offset: Int(StorageLimits.objectSize), length: 1), .list(after: nil, limit: 0),
            .list(after: nil, limit: Int(PGLimits.scan) + 1),
            .drop(Array(repeating: Self.shard, count: PGLimits.removals + 1)),
        ]
        for request in requests {
            #expect(throws: WireError.self, "\(request)") { try Message(decoding: encoded(.request(1, request))) }
        }
    }

    /// A shard holder must not be asked to drop a copy.
    @Test func ordinaryObjectIsNoShard() throws {
        let stored = Bytes.encoding { Self.shard.stored.encode(into: &$0) }.array
        var bytes = encoded(.request(1, .drop([Self.shard]))).array
        let start = try #require(bytes.indices.first { bytes[$0...].starts(with: stored) })
        bytes.replaceSubrange(
            start..<start + stored.count, with: Bytes.encoding { Self.object.encode(into: &$0) }.array)
        #expect(throws: WireError.self) { try Message(decoding: Bytes(bytes)) }
    }

    @Test func storedNamesOfShardsArePinned() {
        #expect(Self.shard.stored.pool.rawValue == 1 << 62 | 3)
        #expect(Self.shard.stored.snap.rawValue == 0x9_0000_020f && Self.partial.stored.snap.rawValue == 0x9_0000_0282)
        for shard in [Self.shard, Self.partial] { #expect(ShardID(stored: shard.stored) == shard) }
    }

    @Test func baseNumbersEndWithTheirEpoch() {
        #expect(Self.base.next(in: Epoch(9))?.rawValue == 0x9_0000_0300)
        #expect(Self.base.next(in: Epoch(10))?.rawValue == 0xa_0000_0000)
        #expect(BaseID(rawValue: 0x9_ffff_ff00).next(in: Epoch(9)) == nil)
    }
}
