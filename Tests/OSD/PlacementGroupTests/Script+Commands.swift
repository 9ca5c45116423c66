import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

extension Script {
    /// Sends a command to the primary, drains the cluster and returns the output.
    @discardableResult
    func administer(_ command: PGCommand) -> Bytes {
        let number = send(request([.administer(command)]))
        drain()
        return replies[number]?.outputs.first ?? .empty
    }

    /// Advances the clock, so that the PGs check their schedules.
    func tick(seconds: UInt64 = 1) {
        cluster.now += seconds * 1000
        for host in cluster.hosts where host.isRunning && host.isServing { for pg in host.pgs { pg.tick() } }
        drain()
    }

    var inconsistent: [InconsistentObject] {
        let output = administer(.listInconsistent(after: nil))
        return (try? InconsistencyListing(decoding: output))?.objects ?? []
    }

    var report: PGReport? { try? PGReport(decoding: administer(.query)) }

    func errors(of osd: Int32, in found: InconsistentObject) -> [String] {
        found.shards.first { $0.osd == OSDID(osd) }?.errors.words ?? ["no shard"]
    }

    /// Gives every object data, an attribute and an omap.
    func fill() {
        for object in objects {
            send(
                request(
                    [
                        .writeFull(data: Bytes("data of \(object.name)")),
                        .setAttribute(name: "a", value: Bytes("good")),
                        .setOmap(entries: [KeyValue(Bytes("k"), Bytes("v")), KeyValue(Bytes("l"), Bytes("w"))]),
                    ], on: object))
        }
        drain()
    }

    /// The PG's objects on one member.
    func content(_ osd: Int32) -> [ObjectID: MemoryStore.Object] {
        host(osd).store.durable.objects.filter { cluster.pool.group(ofHash: $0.key.hash) == pg }
    }

    func expectEqual(_ osds: [Int32] = [0, 1, 2]) {
        for osd in osds.dropFirst() { #expect(content(osd) == content(osds[0]), "osd.\(osd) is not as osd.\(osds[0])") }
        for osd in osds { #expect(host(osd).store.rotten.isEmpty, "osd.\(osd) still has bad data") }
    }
}

extension Script {
    /// Sends a request and returns its reply.
    func answer(_ steps: [ObjectOperation], on object: ObjectID? = nil, client: UInt64 = 1) -> OperationReply? {
        let request = request(steps, on: object, client: client)
        send(request)
        drain()
        return replies[request.id.number]
    }

    func errno(_ steps: [ObjectOperation], on object: ObjectID? = nil, client: UInt64 = 1) -> Int32? {
        guard case .done(let errno)? = answer(steps, on: object, client: client)?.outcome else { return nil }
        return errno
    }
}
