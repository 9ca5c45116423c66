import CephSession
import CephWire
import ClusterMap
import Protocol
import RADOS
import Storage
import Wire

/// How librados and Linux choose the OSD for a request, and when they send it again. This is a model, because
/// Ceph's own clients cannot run in the simulation.
///
/// A request keeps its number. It is sent again if
/// - another OSD leads its PG, or the PG was split,
/// - the map says that all requests to the pool are to be sent again, or epochs between two maps are missing,
/// - the connection to the OSD broke, or the OSD has started again.
///
/// Nothing else causes a resend. So if an OSD drops a request without one of these, its client waits for ever.
final class CephObjecter {
    private struct Request {
        var content: CephObjectRequest
        let token: RequestToken
        /// The OSD that it was sent to; nil while its PG has no primary.
        var osd: OSDID?
    }

    private unowned let owner: SimulatedClient
    private unowned let cluster: SimulatedCluster
    private let client: CephClient
    private var map: OSDMap?
    /// Produces the map messages that a monitor would send.
    private var mapMessages = CephMaps()
    private var requests: [UInt64: Request] = [:]
    private var connections: [OSDID: (connection: CephConnection, incarnation: UInt64)] = [:]
    private var lastNumber: UInt64 = 0
    /// False once the client's process has ended; then `owner` may be gone.
    private var isAlive = true

    init(of owner: SimulatedClient, in cluster: SimulatedCluster) {
        (self.owner, self.cluster) = (owner, cluster)
        let nonce = UInt32(truncatingIfNeeded: owner.identity.incarnation)
        let address = CephAddress(.any, .v4(0x7f00_0001), port: 0, nonce: nonce)
        client = CephClient(number: 4000 + owner.identity.incarnation, address: address, dialed: address)
    }

    // MARK: Requests

    func submit(_ operations: [CephOperation], on name: ObjectName, scope: SnapshotScope, token: RequestToken) {
        lastNumber += 1
        let isWrite = operations.contains { $0.code & 0x2000 != 0 }
        // The model expects a read to follow its client's writes, also those that wait for space.
        var content = CephObjectRequest(
            tid: lastNumber, group: PGID(pool: SimulatedCluster.pool, seed: 0), epoch: .none, name: Bytes(name.bytes),
            operations, flags: isWrite ? [.write] : [.isOrdered])
        (content.snap, content.sequence) = (scope.snap, scope.context.sequence)
        content.snaps = scope.context.snaps
        requests[lastNumber] = Request(content: content, token: token)
        send(lastNumber)
    }

    private func target(of request: Request, in map: OSDMap) -> (PGID, OSDID?)? {
        guard let pool = map.pools[SimulatedCluster.pool], let name = ObjectName(request.content.name.array) else {
            return nil
        }
        let pg = pool.group(ofHash: pool.hash(of: name))
        return (pg, map.placement(of: pg).primary)
    }

    private func send(_ number: UInt64) {
        guard var request = requests[number], let map, let (pg, osd) = target(of: request, in: map) else { return }
        (request.content.group, request.content.epoch, request.osd) = (pg, map.epoch, osd)
        if let osd, let connection = connection(to: osd) {
            let message = request.content.message
            let listener = cluster.osds[Int(osd.rawValue)]?.ceph
            connection.sendToOSD { [weak listener] in listener?.receive(message, from: connection.session) }
            request.content.attempt += 1
        }
        requests[number] = request
    }

    private func sendAgain(where condition: (Request) -> Bool) {
        for number in requests.filter({ condition($0.value) }).keys.sorted() { send(number) }
    }

    // MARK: Connections

    private func connection(to osd: OSDID) -> CephConnection? {
        if let known = connections[osd] { return known.connection }
        guard let record = map?.osds[osd], record.isUp else { return nil }
        let connection = CephConnection(
            cluster.newCephSession(), of: client, called: owner.identity.entity, to: osd, in: cluster)
        connections[osd] = (connection, record.incarnation)
        if let process = cluster.osds[Int(osd.rawValue)], process.identity.incarnation == record.incarnation {
            let listener = process.ceph
            connection.sendToOSD { [weak self, weak listener] in
                if let self { listener?.accept(connection, of: self) }
            }
        } else {
            refused(connection)
        }
        return connection
    }

    /// The connection is refused. The client retries after a delay.
    private func refused(_ connection: CephConnection) {
        connection.close()
        cluster.events.after(200_000) { [weak self] in self?.lost(connection) }
    }

    /// A connection has ended. All requests on it are sent again on another one.
    func lost(_ connection: CephConnection) {
        guard isAlive, connections[connection.osd]?.connection === connection else { return }
        connections[connection.osd] = nil
        sendAgain { $0.osd == connection.osd }
    }

    /// Breaks a connection. Either end may notice it first.
    func cutRandomConnection() {
        guard let osd = connections.keys.sorted().randomElement(using: &cluster.random),
            let connection = connections[osd]?.connection
        else { return }
        connection.close()
        let listener = cluster.osds[Int(osd.rawValue)]?.ceph
        cluster.events.after(UInt64.random(in: 0...3_000_000, using: &cluster.random)) { [weak listener] in
            listener?.lost(connection.session)
        }
        cluster.events.after(UInt64.random(in: 0...3_000_000, using: &cluster.random)) { [weak self] in
            self?.lost(connection)
        }
    }

    /// The client's process ends.
    func kill() {
        isAlive = false
        for osd in connections.keys.sorted() { hangUp(osd) }
    }

    /// Closes the connection to an OSD, which notices it soon.
    private func hangUp(_ osd: OSDID) {
        guard let connection = connections.removeValue(forKey: osd)?.connection else { return }
        connection.close()
        let listener = cluster.osds[Int(osd.rawValue)]?.ceph
        cluster.events.after(cluster.network.latency()) { [weak listener] in listener?.lost(connection.session) }
    }

    // MARK: Maps

    /// The monitor has sent a map.
    func mapChanged(to newest: OSDMap, _ increments: [OSDMap.Increment]) {
        mapMessages.follow(newest, increments.count == 1 ? increments[0] : nil)
        if let message = mapMessages.newest() { learn(newest, from: message) }
    }

    private func learn(_ next: OSDMap, from message: CephMessage) {
        guard next.epoch > map?.epoch ?? .none else { return }
        let isNext = map.map { $0.epoch.next == next.epoch } ?? false
        let isResent = !isNext || Self.resendsAll(message, asKernel: client.number % 2 == 1)
        map = next
        let ended = connections.filter { osd, known in
            next.osds[osd].map { !$0.isUp || $0.incarnation != known.incarnation } ?? true
        }
        for osd in ended.keys.sorted() { hangUp(osd) }
        sendAgain { request in
            guard let (pg, osd) = target(of: request, in: next) else { return false }
            return isResent || pg != request.content.group || osd != request.osd
                || request.osd.map { ended[$0] != nil } ?? false
        }
    }

    /// Whether a map requires resending all requests to the pool. Linux and librados read different fields.
    private static func resendsAll(_ message: CephMessage, asKernel: Bool) -> Bool {
        do throws(WireError) {
            var reader = ByteReader(message.front)
            _ = try reader.readRaw(16 + 4 + 4 + 4 + 4)
            return try reader.versioned("map", supported: 7) { r, _ throws(WireError) in
                try r.versioned("map for clients", supported: 1) { r, _ throws(WireError) in
                    _ = try r.readRaw(16)
                    let epoch = try r.readU32()
                    _ = try r.readRaw(16)
                    let pools = try r.readArray(atMost: 64) { r throws(WireError) in
                        let id = PoolID(try r.readI64())
                        let resent = try r.versioned("pool", supported: 5) { r, _ throws(WireError) in
                            if asKernel { try skipToKernelsField(&r) } else { _ = try r.readRaw(r.remaining - 5) }
                            return try r.readU32()
                        }
                        return (id, resent)
                    }
                    return pools.contains { $0 == (SimulatedCluster.pool, epoch) }
                }
            }
        } catch { preconditionFailure("a map for Ceph's clients: \(error)") }
    }

    /// Reads a pool up to the field of version 25, as Linux does. Its lists are empty.
    private static func skipToKernelsField(_ reader: inout ByteReader) throws(WireError) {
        // Placement, snapshots, owner and flags, quotas, and tiers.
        for count in [20, 24, 21, 16, 33] { _ = try reader.readRaw(count) }
        try reader.versioned("hit sets", supported: 1) { _, _ throws(WireError) in }
        // Caches, the erasure code profile, the field of version 15, and more of caches.
        _ = try reader.readRaw(44)
        _ = try reader.readString(atMost: MapLimits.name)
        for count in [4, 30] { _ = try reader.readRaw(count) }
        try reader.versioned("options", supported: 1) { _, _ throws(WireError) in }
    }

    // MARK: Replies

    /// Handles a message from an OSD whose current map is `map`.
    func received(_ message: CephMessage, of map: OSDMap?, from connection: CephConnection) {
        guard isAlive, connections[connection.osd]?.connection === connection else { return }
        switch message.kind {
        case CephMessage.Kind.osdMap.rawValue:
            if let map { learn(map, from: message) }
        case CephMessage.Kind.answer.rawValue:
            let answer: CephReadReply
            do throws(WireError) { answer = try CephReadReply(message) } catch {
                preconditionFailure("an answer to one of Ceph's clients: \(error)")
            }
            guard let request = requests[answer.tid], answer.attempt == request.content.attempt - 1 else { return }
            requests[answer.tid] = nil
            let errno = Self.ownErrno(-min(0, answer.result), for: request.content, under: map)
            let reply = OperationReply(
                number: answer.tid, outcome: .done(errno: errno), version: answer.version, outputs: answer.outputs)
            let isWrite = request.content.flags.contains(.write)
            owner.check(
                reply, of: isWrite ? request.content.group : nil, by: connection.osd,
                connections[connection.osd]?.incarnation)
            owner.completed(request.token, reply)
        default: break
        }
    }

    /// The errno that native clients get in this case. Ceph's clients also get ENOENT for a removed snapshot, and for a
    /// comparison with the omap of a missing object.
    private static func ownErrno(_ errno: Int32, for request: CephObjectRequest, under map: OSDMap?) -> Int32 {
        guard errno == Errno.noEntry else { return errno }
        if request.operations.first?.code == CephOperation.Code.compareOmap.rawValue { return Errno.canceled }
        let removed = map?.pools[SimulatedCluster.pool]?.snapshots?.removed
        return request.snap <= .last && removed?.contains(request.snap) == true ? Errno.stale : errno
    }
}

extension CephOperation {
    /// The equivalent operation of Ceph's clients; nil if there is none.
    init?(for operation: ObjectOperation) {
        switch operation {
        case .read(let offset, let length): self.init(.read, (offset, UInt64(length), 0, 0))
        case .stat, .assertExists: self.init(.stat)
        case .getAttribute(let name):
            self.init(.getAttribute, (UInt64(name.utf8.count), 0, 0, 0), input: Bytes(name.description))
        case .setAttribute(let name, let value):
            let input = Bytes.encoding { w in
                w.writeRaw(Bytes(name.description))
                w.writeRaw(value)
            }
            self.init(.setAttribute, (UInt64(name.utf8.count) | UInt64(value.count) << 32, 0, 0, 0), input: input)
        case .getOmap(let keys):
            self.init(.getOmapValuesByKeys, input: .encoding { $0.writeArray(keys) { $0.writeBytes($1) } })
        case .setOmap(let entries):
            let input = Bytes.encoding { w in
                w.writeArray(entries) { w, entry in
                    w.writeBytes(entry.key)
                    w.writeBytes(entry.value)
                }
            }
            self.init(.setOmapValues, input: input)
        case .compareOmap(let key, let expected?):
            let input = Bytes.encoding { w in
                w.writeU32(1)
                w.writeBytes(key)
                w.writeBytes(expected)
                w.writeI32(1)
            }
            self.init(.compareOmap, input: input)
        case .create(let isExclusive): self.init(.create, flags: isExclusive ? Self.exclusive : 0)
        case .write(let offset, let data): self.init(.write, (offset, UInt64(data.count), 0, 0), input: data)
        case .writeFull(let data): self.init(.writeFull, (0, UInt64(data.count), 0, 0), input: data)
        case .zero(let offset, let length): self.init(.zero, (offset, length, 0, 0))
        case .truncate(let size): self.init(.truncate, (size, 0, 0, 0))
        case .remove: self.init(.remove)
        case .rollback(let snap): self.init(.rollBack, (snap.rawValue, 0, 0, 0))
        default: return nil
        }
    }
}
