import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

extension ErasureTuning {
    /// Chunks of two blocks. An object is folded when it was idle for 20 seconds.
    static var small: ErasureTuning {
        var tuning = ErasureTuning()
        (tuning.chunkSize, tuning.plainSize, tuning.overlaySize, tuning.foldSize) = (8192, 4096, 64 << 10, 128 << 10)
        (tuning.idleMilliseconds, tuning.longIdleMilliseconds, tuning.idleGain) = (20_000, 20_000, 4096)
        return tuning
    }
}

extension Bytes {
    /// One block of 4 KiB for each letter. A dot stands for zeros.
    init(blocks letters: String) {
        self.init(letters.utf8.flatMap { [UInt8](repeating: $0 == UInt8(ascii: ".") ? 0 : $0, count: 4096) })
    }

    /// The reverse of `init(blocks:)`, with a question mark for any other block.
    var letters: String {
        stride(from: 0, to: count, by: 4096).map { start in
            let block = self[start..<Swift.min(count, start + 4096)]
            return "abcdefghwxyz.".first { block == Bytes(blocks: String($0)) }.map { String($0) } ?? "?"
        }.joined()
    }
}

/// Erasure-coded PGs. Data is given as in `Bytes(blocks:)`, so a stripe has four letters.
extension Script {
    /// A PG with k = 2, whose first object has these blocks. Position i is on osd.i, and three more OSDs are spare.
    /// With m = 2, osd.0 to osd.2 have the copies.
    static func erasureCoded(m: Int = 2, with letters: String = "", isNewest: Bool = false) -> Script {
        let script = Script(osds: m + 5, erasure: ErasureScheme(dataShards: 2, parityShards: m, profile: "p"))
        if isNewest {
            script.cluster.level = .newest
            script.cluster.newEpoch { _ in }
            script.drain()
        }
        if !letters.isEmpty { script.store(letters) }
        return script
    }

    var shardHolders: [Int32] { (cluster.epochs[cluster.epochs.count - 1].raw[pg] ?? []).map(\.rawValue) }

    func count(_ branch: RareBranch) -> Int { cluster.branches[branch] ?? 0 }

    // MARK: Clients

    @discardableResult
    func beginStoring(_ letters: String, at block: UInt64 = 0, _ context: SnapContext = .none) -> UInt64 {
        var request = request([.write(offset: block * 4096, data: Bytes(blocks: letters))])
        request.context = context
        return send(request)
    }

    /// Writes blocks, and expects success.
    func store(
        _ letters: String, at block: UInt64 = 0, _ context: SnapContext = .none,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        let number = beginStoring(letters, at: block, context)
        drain()
        #expect(replies[number]?.outcome == .done(errno: 0), summary, sourceLocation: sourceLocation)
    }

    /// What a client reads; nil if the read waits or fails.
    func letters(of object: ObjectID? = nil, at snap: SnapID = .head) -> String? {
        var request = request([.read(offset: 0, length: 1 << 20)], on: object)
        request.snap = snap
        let number = send(request)
        drain()
        return replies[number]?.outcome == .done(errno: 0) ? replies[number]?.outputs.first?.letters : nil
    }

    /// Lets the time pass after which idle objects are folded.
    func idle() { tick(seconds: 20) }

    /// Reports stray shards to the primary, which then scans the shards.
    func reportStray(_ osd: Int32) {
        let message = PGMessage(group: pg, interval: primary.intervals.current.first, body: .shards(.stray))
        primary.received(message, from: OSDID(osd))
        tick()
    }

    /// Runs until the primary has submitted its next write. The other copies have not received it yet.
    func drainUntilSubmitted() {
        let before = primary.info.lastUpdate
        drain { primary.info.lastUpdate != before }
    }

    // MARK: Disks

    /// The layout in the primary's copy.
    func layout(of object: ObjectID? = nil) -> ObjectLayout.Summary? {
        host(placement.primary?.rawValue ?? 0).attribute(ObjectLayout.attribute, of: object ?? objects[0]).flatMap {
            try? ObjectLayout.Summary(decoding: $0)
        }
    }

    var base: BaseID? { layout()?.base }

    /// The shards that an OSD has on its disk.
    func shards(on osd: Int32) -> [ShardID] {
        host(osd).store.durable.objects.keys.sorted().compactMap(ShardID.init(stored:))
    }

    /// The OSDs that have a shard of a base on their disks, once for each shard.
    func holders(of base: BaseID?) -> [Int32] {
        cluster.hosts.flatMap { host in
            shards(on: host.osd.rawValue).filter { $0.base == base }.map { _ in host.osd.rawValue }
        }
    }

    /// The name in the store of a shard of the first object.
    func storedShard(at position: Int) -> ObjectID { ShardID(objects[0], base ?? .none, position: position).stored }

    /// Checks that the PG is clean, and that the running OSDs have exactly the shards that layouts name.
    func expectShardsInPlace(sourceLocation: SourceLocation = #_sourceLocation) {
        #expect(isClean, summary, sourceLocation: sourceLocation)
        let versions = host(shardHolders[0]).store.durable.objects.keys.filter { $0.pool == pg.pool }
        for osd in cluster.hosts.filter(\.isRunning).map(\.osd.rawValue) {
            let wanted = versions.compactMap { version in
                shardHolders.firstIndex(of: osd).flatMap { position in
                    layout(of: version)?.base.map { ShardID(version, $0, position: position) }
                }
            }
            #expect(Set(shards(on: osd)) == Set(wanted), "osd.\(osd)", sourceLocation: sourceLocation)
        }
    }

    // MARK: Faults

    /// Stops OSDs, which lose what is not durable, and starts them again.
    func cutPower(_ osds: [Int32]) {
        for osd in osds { kill(osd, keeping: 0) }
        slowDisks.subtract(osds)
        for osd in osds { start(osd) }
    }

    /// Stops OSDs for good, and gives their positions to spare ones.
    func destroy(_ osds: [Int32]) {
        for osd in osds { kill(osd, keeping: 0) }
        var spares = cluster.hosts.filter(\.isRunning).map(\.osd.rawValue).filter { !shardHolders.contains($0) }
        place(shardHolders.map { osds.contains($0) ? spares.removeLast() : $0 })
        drain()
        tick()
    }
}
