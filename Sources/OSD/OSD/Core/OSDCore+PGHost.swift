import ObjectClass
import ObjectStore
import PlacementGroup
import Protocol
import Storage
import Wire

/// The services that PGs need from their OSD.
extension OSDCore: PGHost {
    public var osd: OSDID { id }

    public var nowMilliseconds: UInt64 { environment.nowMilliseconds }

    var nowMicroseconds: UInt64 { environment.nowMicroseconds }

    public var wallNanoseconds: UInt64 { environment.wallNanoseconds }

    public var classes: ObjectClasses { environment.classes }

    public func isBlocklisted(_ client: UInt64) -> Bool { blocklist[client] != nil || fence.isBlocklisted(client) }

    public func sendEvent(_ event: WatchEvent, to client: SessionID) {
        send(.watchEvent(event), to: client)
    }

    public func reportSoon() { isReportDue = true }

    public func requestUpThru(_ epoch: Epoch) { wantUpThru(epoch) }

    public func isUp(_ osd: OSDID) -> Bool { map?.isUp(osd) ?? false }

    public func send(_ message: PGMessage, to osd: OSDID) {
        if osd == id, deliverToShardHolder(message, from: osd) { return environment.requestTurn() }
        if let session = session(of: message.group, to: osd) { send(.group(message), to: session) }
    }

    public func send(_ message: PGMessage, to osds: [OSDID]) {
        recipients.removeAll(keepingCapacity: true)
        for osd in osds { if let session = session(to: osd) { recipients.append(session) } }
        if !hasStopped { environment.send(.group(message), to: recipients) }
    }

    /// A primary sends on the session that it opened. Other members answer on the session that their primary opened, so
    /// that acknowledgements in one direction travel with messages of the other.
    private func session(of pg: PGID, to osd: OSDID) -> SessionID? {
        guard let pg = hosted[pg] else { return nil }
        guard !pg.isPrimary, let incoming = sessions.sessionForReplies(to: osd) else { return session(to: osd) }
        // A stray reports without being asked, so the session may be left from the primary's previous incarnation.
        guard pg.phase == .stray, case .osd(_, let incarnation)? = sessions.peerName(on: incoming) else {
            return incoming
        }
        return map?.osds[osd]?.incarnation == incarnation ? incoming : session(to: osd)
    }

    public func reply(_ reply: OperationReply, to client: SessionID) {
        let times = requests.ended(reply, to: client, at: id, environment.nowMicroseconds)
        guard let times, flags.level.supports(.requestTimes) else { return send(.operationReply(reply), to: client) }
        var reply = reply
        reply.times = times
        send(.operationReply(reply), to: client)
    }

    public func reply(_ reply: OperationReply, output pieces: [Bytes], to client: SessionID) {
        var reply = reply
        if let times = requests.ended(reply, to: client, at: id, environment.nowMicroseconds) { reply.times = times }
        if !hasStopped { environment.send(reply, output: pieces, to: client) }
    }

    public func waits(_ request: OperationRequest, from client: SessionID, for cause: RequestTimes.Cause) {
        requests.waits(request.id.number, on: client, for: cause)
    }

    public func begins(_ request: OperationRequest, from client: SessionID) {
        requests.begins(request.id.number, on: client, environment.nowMicroseconds)
    }

    public func name(of client: SessionID) -> String? {
        if case .client(let name)? = sessions.peerName(on: client) { name } else { nil }
    }

    public func commit(_ transaction: Transaction, for pg: PGSlot) {
        submitToStore { $0.submit(transaction, token: UInt64(pg.index)) }
    }

    public func commit(_ change: Overwrite, for pg: PGSlot) {
        submitToStore { $0.submit(change, token: UInt64(pg.index)) }
    }

    private func submitToStore(_ body: (ObjectStore<Environment.Device, Environment.Keys>) -> Void) {
        guard !hasStopped else { return }
        pace.recordSubmission(now: environment.nowMilliseconds)
        background.load.recordSubmission()
        body(environment.store)
        // The commit also reads metadata. If that fails, only a part of the transaction is applied, and every later
        // read sees that state.
        if let reason = environment.store.stopReason { stop(after: reason) }
    }

    public func read(_ object: ObjectID, offset: UInt64, length: Int, number: UInt32, for pg: PGSlot) {
        background.load.recordRead(pg.token(number))
        environment.store.read(object, offset: offset, length: length, token: pg.token(number))
    }

    public func verify(
        _ object: ObjectID, offset: UInt64, length: Int, after verified: ObjectID, number: UInt32, for pg: PGSlot
    ) {
        environment.store.verify(object, offset: offset, length: length, after: verified, token: pg.token(number))
    }

    public func space(in range: ObjectRange) -> SpaceCount? { environment.store.space(in: range) }

    public func load(_ need: StoreNeed, number: UInt32, for pg: PGSlot) -> Bool {
        let isLoaded = environment.store.load(need, token: pg.token(number))
        if !isLoaded { background.load.recordRead(pg.token(number)) }
        if let reason = environment.store.stopReason { stop(after: reason) }
        return isLoaded
    }

    public func widened(_ object: ObjectID, offset: UInt64, data: Bytes) -> (offset: UInt64, data: Bytes)? {
        environment.store.widened(object, offset: offset, data: data)
    }

    public func size(of object: ObjectID) -> UInt64? {
        readOrStop { () throws(StoreError) in try environment.store.stat(object) }
    }

    public func extents(of object: ObjectID, offset: UInt64, length: UInt64) -> [Range<UInt64>] {
        readOrStop { () throws(StoreError) in try environment.store.extents(object, offset: offset, length: length) }
            ?? []
    }

    public func delta(of object: ObjectID, fromClosestOf candidates: [ObjectID]) -> ObjectDelta? {
        readOrStop { () throws(StoreError) in try environment.store.delta(of: object, fromClosestOf: candidates) }
    }

    public func shareEqualData(of version: ObjectID, with older: ObjectID, in ranges: [Range<UInt64>]) {
        environment.store.shareEqualUnits(of: version, with: older, in: ranges)
    }

    public func attribute(_ name: Name, of object: ObjectID) -> Bytes? {
        readOrStop { () throws(StoreError) in try environment.store.attribute(object, name) }
    }

    public func attributes(of object: ObjectID) -> [Attribute] {
        let pairs = readOrStop { () throws(StoreError) in try environment.store.attributes(object) } ?? []
        return pairs.map { Attribute($0.name, $0.value) }
    }

    public func omapValue(of object: ObjectID, _ key: Bytes) -> Bytes? {
        readOrStop { () throws(StoreError) in try environment.store.omapValue(object, key) }
    }

    public func omap(of object: ObjectID, after: Bytes, prefix: Bytes, limit: Int) -> OmapPage {
        // The smallest key after `after` is `after` plus a zero byte.
        let from = after.isEmpty ? prefix : max(Bytes(after.array + [0]), prefix)
        let entries = readOrStop { () throws(StoreError) in
            try environment.store.omap(object, from: from, prefix: prefix, limit: limit, bytes: PGLimits.omapPage)
        }
        return OmapPage(entries ?? [], limit: limit)
    }

    public func omapSize(of object: ObjectID, limit: Int) -> Int {
        readOrStop { () throws(StoreError) in try environment.store.omapSize(object, limit: limit) } ?? 0
    }

    public func objects(matching query: ObjectQuery) -> ObjectPage {
        readOrStop { () throws(StoreError) in try environment.store.list(query) } ?? ObjectPage()
    }

    public func count(in range: ObjectRange, after: ObjectID?, limit: Int) -> ObjectCount {
        readOrStop { () throws(StoreError) in try environment.store.count(range, after: after, limit: limit) }
            ?? ObjectCount()
    }

    public func pgKeys(_ pg: PGID, from: Bytes, to: Bytes, limit: Int) -> [KeyValue] {
        readOrStop { () throws(StoreError) in
            try environment.store.pgKeys(pg, from: from, to: to, limit: limit)
        } ?? []
    }
}

extension PGSlot {
    /// The store's token for a read or a load.
    @inline(__always)
    fileprivate func token(_ number: UInt32) -> UInt64 { UInt64(index) << 32 | UInt64(number) }
}
