import CephSession
import CephWire
import FileFormat
import FileWire
import MetadataServer
import Testing
import Wire

/// A client that caches and buffers whatever its capabilities allow. Its files have one object.
final class ModelClient {
    final class File {
        var grant = Grant()
        var rank = 0
        var size: UInt64 = 0
        var truncateSequence: UInt32 = 0
        /// The content, while the client may cache or buffer it.
        var cached: [UInt8]?
        /// The pages that Linux has mapped without `Fc`. Only a revocation of `Fc` drops them.
        var mapped: [UInt8]?
        var isBuffered = false
        var isDirty = false
    }

    /// The connection to one rank.
    private final class Link {
        var connection = SessionID(0)
        var cookie: UInt64 = 0
        var (sent, received): ([CephMessage], UInt64) = ([], 0)
    }

    struct Reply {
        var errno: Int32
        var inode = InodeNumber.none
        var size: UInt64 = 0
        /// The names and sizes in a listing.
        var entries: [(name: String, size: UInt64)] = []
        var isAtEnd = false
    }

    unowned let world: World
    let id: UInt64
    let capability: String
    /// A Linux client treats a file as empty while its cached size is 0, and maps each file that it reads.
    let isLinux: Bool
    var files: [InodeNumber: File] = [:]
    var (isOpen, isRefused, isAlive) = (false, false, true)
    /// While true, it renews its session but answers no revocation.
    var isStuck = false
    private(set) var renewals = 0
    /// The send time of the newest renewal that the server has confirmed.
    private(set) var renewedAt: UInt64 = 0
    private(set) var recalls = 0
    /// The byte quotas that the server has announced, by the roots of the subvolumes.
    private(set) var quotas: [InodeNumber: UInt64] = [:]
    /// `rbytes`, `rfiles` and `rsubdirs` of the last inode in a reply.
    private(set) var lastTotals: [UInt64] = []
    /// Changes each message before it is sent.
    var tamper: ((inout CephMessage) -> Void)?
    private let root: String
    private var links: [Int: Link] = [:]
    private var requests: [UInt64: (rank: Int, message: CephMessage, done: (Reply) -> Void)] = [:]
    private var flushes: [UInt64: (rank: Int, message: CephMessage)] = [:]
    private var lastTid: UInt64 = 0
    private var conditions: [(isMet: () -> Bool, action: () -> Void)] = []
    /// The ranks whose sessions are open.
    private var sessions: Set<Int> = []

    init(_ world: World, capability: String, root: String, isLinux: Bool) {
        self.isLinux = isLinux
        (self.world, self.capability, self.root, id) = (world, capability, root, world.nextNumber())
        openSession(with: 0)
    }

    // MARK: Links

    var address: CephAddress { CephAddress(.any, .v4(0x0a00_0000 + UInt32(id)), port: 0, nonce: UInt32(id)) }

    func openSession(with rank: Int) {
        connect(to: rank, resumes: false)
        var open = Self.session(0)
        open.version = 2
        open.front = .encoding { w in
            w.writeRaw(open.front)
            w.writeU32(2)
            for text in ["root", root, isLinux ? "kernel_version" : "ceph_version", "1"] { w.writeString(text) }
        }
        send(open, to: rank)
    }

    private func connect(to rank: Int, resumes: Bool) {
        let link = resumes ? links[rank] ?? Link() : Link()
        if !resumes { link.cookie = world.nextNumber() }
        (link.connection, links[rank]) = (SessionID(world.nextNumber()), link)
        var client = CephClient(number: id, address: address, dialed: .blank)
        (client.cookie, client.resumesAfter) = (link.cookie, resumes ? link.received : nil)
        world.servers[rank].connections[link.connection] = self
        world.servers[rank].core.opened(link.connection, by: client, capability: capability)
    }

    private func send(_ given: CephMessage, to rank: Int) {
        guard let link = links[rank] else { return }
        var message = given
        tamper?(&message)
        (message.sequence, message.acknowledged) = (UInt64(link.sent.count + 1), link.received)
        link.sent.append(message)
        transmit(message, over: link, to: rank)
    }

    private func transmit(_ message: CephMessage, over link: Link, to rank: Int) {
        world.post("\(rank) link \(id) up") { [world, connection = link.connection] in
            world.servers[rank].core.received(message, from: connection)
        }
    }

    /// Breaks the socket, which loses the messages in flight, and resumes the link.
    func resume(with rank: Int) {
        guard let link = links[rank] else { return }
        let core: MetadataCore = world.servers[rank].core
        world.drop(channels: "\(rank) link \(id) ")
        core.closed(link.connection)
        guard let last = core.lastReceived(from: id, cookie: link.cookie) else { return reconnect(to: rank) }
        connect(to: rank, resumes: true)
        for message in link.sent.dropFirst(Int(last)) { transmit(message, over: link, to: rank) }
    }

    /// Continues after a pause, with the messages that it has missed.
    func wake() {
        isAlive = true
        for rank in links.keys.sorted() { resume(with: rank) }
        let before = renewals
        renew()
        world.run { renewals > before }
    }

    /// Sends so many messages at once that the server stops reading, and then dies.
    func dieAfterBurst() {
        guard let link = links[0] else { return }
        var message = CephMessage(.release, front: Bytes(repeating: 0, count: 4))
        for sequence in 1...10_000 {
            message.sequence = UInt64(link.sent.count + sequence)
            world.core.received(message, from: link.connection)
        }
        world.core.closed(link.connection)
        isAlive = false
    }

    /// Even a session that was not open yet reconnects, because the server may have recorded it.
    func reconnect(to rank: Int) {
        guard links[rank] != nil else { return }
        connect(to: rank, resumes: false)
        if sessions.contains(rank) { sendRequests(to: rank) }
        for (_, flush) in flushes.sorted(by: { $0.key < $1.key }) where flush.rank == rank {
            send(refreshed(flush.message), to: rank)
        }
        let data = Bytes.encoding { w in
            w.writeArray(files.filter { $0.value.rank == rank }.sorted { $0.key < $1.key }) { w, file in
                (file.value.grant.sequence, file.value.grant.issueSequence) = (0, 0)
                w.writeU64(file.key.rawValue)
                w.versioned(2) { w in
                    w.writeU32(0)
                    w.writeU64(file.value.grant.id)
                    w.writeU32(file.value.grant.wanted.rawValue)
                    w.writeU32(file.value.grant.rights.rawValue)
                    w.writeZeros(16 + 4 + 8)
                }
            }
            w.writeZeros(4 + 1)
        }
        send(
            CephMessage(.reconnect, version: id.isMultiple(of: 2) ? 3 : 5, front: .empty, data: Payload(data)), to: rank
        )
    }

    /// Like real clients, it resends a flush with its current rights and with reset sequence numbers.
    private func refreshed(_ flush: CephMessage) -> CephMessage {
        guard let grant = (try? CapabilityUpdate(flush)).flatMap({ files[$0.inode] })?.grant else { return flush }
        var (message, front) = (flush, flush.front.array)
        let fields = Bytes.encoding { w in
            for value in [0, 0, grant.rights.rawValue, grant.wanted.rawValue] { w.writeU32(value) }
        }
        front.replaceSubrange(28..<44, with: fields.array)
        message.front = Bytes(front)
        return message
    }

    private func sendRequests(to rank: Int) {
        for (_, request) in requests.sorted(by: { $0.key < $1.key }) where request.rank == rank {
            send(request.message, to: rank)
        }
    }

    private func submit(_ tid: UInt64) {
        guard let (rank, message, _) = requests[tid] else { return }
        if sessions.contains(rank) { send(message, to: rank) } else if links[rank] == nil { openSession(with: rank) }
    }

    private static func session(_ operation: UInt32, sequence: UInt64 = 0) -> CephMessage {
        CephMessage(
            .session,
            front: .encoding { w in
                w.writeU32(operation)
                w.writeU64(sequence)
                w.writeZeros(16)
            })
    }

    func renew() { for rank in links.keys.sorted() { send(Self.session(4, sequence: world.now), to: rank) } }

    func received(_ message: CephMessage, from rank: Int) {
        guard isAlive, let link = links[rank] else { return }
        #expect(message.sequence == link.received + 1, "a message is lost or repeated")
        link.received = message.sequence
        do {
            switch CephMessage.Kind(rawValue: message.kind) {
            case .session:
                let operation = try SessionMessage(message).operation
                (isOpen, isRefused) = (isOpen || operation == .open, isRefused || operation == .reject)
                if operation == .open, sessions.insert(rank).inserted { sendRequests(to: rank) }
                if operation == .close, !sessions.contains(rank) { openSession(with: rank) }
                if operation == .renewed {
                    (renewals, renewedAt) = (renewals + 1, try SessionMessage(message).sequence)
                }
                if operation == .recall { recalls += 1 }
            case .fileReply: try handleReply(message, from: rank)
            case .quota:
                let root = InodeNumber(message.front.number(at: 0, bytes: 8).byteSwapped)
                quotas[root] = message.front.number(at: 46, bytes: 8).byteSwapped
            case .fileForward: try handleForward(message)
            case .capability: try handleCapability(message, from: rank)
            default: break
            }
        } catch {
            Issue.record("a message cannot be read: \(error)")
        }
        while let index = conditions.firstIndex(where: { $0.isMet() }) { conditions.remove(at: index).action() }
    }

    // MARK: Requests

    /// Paths start at `base`. `arguments` maps byte offsets in the request's arguments to their values.
    func request(
        _ operation: FileRequest.Operation, _ path: String, _ second: String = "", base: InodeNumber = .root,
        arguments: [Int: UInt32] = [:], then done: @escaping (Reply) -> Void
    ) {
        lastTid += 1
        var packed = [UInt8](repeating: 0, count: 56)
        for (offset, value) in arguments {
            packed.replaceSubrange(offset..<offset + 4, with: Bytes.encoding { $0.writeU32(value) }.array)
        }
        let front = Bytes.encoding { w in
            w.writeU16(1)
            w.writeU64(requests.keys.min() ?? lastTid)
            w.writeU32(0)
            w.writeU32(2)
            w.writeU32(0)
            w.writeU32(operation.rawValue)
            w.writeZeros(16)
            w.writeRaw(Bytes(packed))
            for (start, text) in [(base, path), (InodeNumber.root, second)] {
                w.writeU8(1)
                w.writeU64(start.rawValue)
                w.writeString(text)
            }
            w.writeCephTime(world.now * 1_000_000)
        }
        let message = CephMessage(.fileRequest, tid: lastTid, version: 4, front: front)
        // Without a capability, a client asks any rank.
        let rank = files[base]?.rank ?? Int.random(in: world.servers.indices, using: &world.random)
        requests[lastTid] = (rank, message, done)
        submit(lastTid)
    }

    private func handleForward(_ message: CephMessage) throws {
        var r = ByteReader(message.front)
        guard var request = requests[message.tid] else { return }
        var front = request.message.front.array
        (request.rank, front[19]) = (Int(try r.readU32()), UInt8(try r.readU32()))
        request.message.front = Bytes(front)
        requests[message.tid] = request
        submit(message.tid)
    }

    @discardableResult
    func call(
        _ operation: FileRequest.Operation, _ path: String, _ second: String = "", base: InodeNumber = .root,
        arguments: [Int: UInt32] = [:]
    ) throws -> Reply {
        try world.result { request(operation, path, second, base: base, arguments: arguments, then: $0) }
    }

    /// All names of a directory with their sizes, a few in each request.
    func list(_ path: String) throws -> [String: UInt64] {
        var (found, last) = ([String: UInt64](), "")
        while true {
            let reply = try call(.readdir, path, last, arguments: [4: 3])
            try #require(reply.errno == 0 && reply.entries.count <= 3)
            for entry in reply.entries { #expect(found.updateValue(entry.size, forKey: entry.name) == nil) }
            guard !reply.isAtEnd else { return found }
            last = try #require(reply.entries.last).name
        }
    }

    private func handleReply(_ message: CephMessage, from rank: Int) throws {
        var r = ByteReader(message.front)
        _ = try r.readU32()
        var reply = Reply(errno: -(try r.readI32()))
        _ = try r.readRaw(5)
        let (hasEntry, hasTarget) = (try r.readBool(), try r.readBool())
        var (trace, extra) = (ByteReader(try r.readBytes(atMost: .max)), ByteReader(try r.readBytes(atMost: .max)))
        if hasEntry {
            _ = try readInode(&trace, from: rank)
            _ = (try trace.readRaw(18), try trace.readBytes(atMost: .max), try trace.readRaw(16))
        }
        if hasTarget { (reply.inode, reply.size) = try readInode(&trace, from: rank) }
        if message.front.number(at: 0, bytes: 2) == 0x0503, reply.errno == 0 {
            _ = try extra.readRaw(18)
            let count = try extra.readU32()
            reply.isAtEnd = try extra.readU16() & 1 != 0
            for _ in 0..<count {
                let name = String(try extra.readBytes(atMost: .max))
                _ = try extra.readRaw(16)
                reply.entries.append((name, try readInode(&extra, from: rank).size))
            }
        }
        requests.removeValue(forKey: message.tid)?.done(reply)
    }

    private func readInode(_ reader: inout ByteReader, from rank: Int) throws -> (number: InodeNumber, size: UInt64) {
        try reader.versioned("inode", supported: 4) { r, _ throws(WireError) in
            let (number, snap) = (InodeNumber(try r.readU64()), try r.readU64())
            _ = try r.readRaw(4 + 16)
            var grant = Grant()
            (grant.rights, grant.wanted) = (Rights(rawValue: try r.readU32()), Rights(rawValue: try r.readU32()))
            (grant.id, grant.sequence) = (try r.readU64(), try r.readU32())
            _ = try r.readRaw(4 + 8 + 1 + 28 + 24 + 4)
            let size = try r.readU64()
            grant.limit = try r.readU64()
            _ = try r.readU64()
            let truncateSequence = try r.readU32()
            _ = try r.readRaw(16 + 16)
            lastTotals = [try r.readU64(), try r.readU64(), try r.readU64()]
            guard snap == SnapID.head.rawValue, grant.id != 0 else { return (number, size) }
            let file = files[number] ?? File()
            #expect(files[number] == nil || file.rank == rank, "two ranks have given a capability")
            file.rank = rank
            #expect(
                grant.rights.isSuperset(of: file.grant.rights) || tamper != nil || isStuck, "a reply takes bits away")
            (grant.issueSequence, grant.wanted) = (grant.sequence, grant.wanted.union(file.grant.wanted))
            (files[number], file.grant) = (file, grant)
            adopt(size, truncateSequence, in: file)
            return (number, file.size)
        }
    }

    private func adopt(_ size: UInt64, _ truncateSequence: UInt32, in file: File) {
        file.size = truncateSequence > file.truncateSequence ? size : max(file.size, size)
        file.truncateSequence = truncateSequence
    }

    // MARK: Capabilities

    private func handleCapability(_ message: CephMessage, from rank: Int) throws {
        let update = try CapabilityUpdate(message)
        guard update.operation != .flushed else { return flushes[message.tid] = nil }
        guard !isStuck else { return }
        guard let file = files[update.inode], file.rank == rank else {
            return release(update.inode, update.grant.id, update.grant.sequence, to: rank)
        }
        var truncation = ByteReader(message.front[116..<120])
        adopt(update.fields.size, try truncation.readU32(), in: file)
        if file.grant.rights.subtracting(update.grant.rights).contains(.cacheData) { file.mapped = nil }
        (file.grant.rights, file.grant.sequence, file.grant.limit) = (
            update.grant.rights, update.grant.sequence, update.grant.limit
        )
        if update.operation == .revoke { report(update.inode) }
    }

    /// Writes buffered data, and sends the size and the held and wanted rights to the server.
    func report(_ number: InodeNumber) {
        guard let file = files[number] else { return }
        if file.isBuffered { world.data[number.objectName(0), default: .init()].data = file.cached ?? [] }
        if !file.grant.rights.contains(.cacheData) { file.cached = nil }
        if file.isDirty { lastTid += 1 }
        let front = Bytes.encoding { w in
            w.writeU32(CapabilityOperation.update.rawValue)
            for value in [number.rawValue, 0, file.grant.id] { w.writeU64(value) }
            let dirty: Rights = file.isDirty ? .write : []
            for value in [
                file.grant.sequence, file.grant.issueSequence, file.grant.rights.rawValue, file.grant.wanted.rawValue,
                dirty.rawValue,
            ] { w.writeU32(value) }
            w.writeZeros(4 + 8 + 4 + 16 + 4 + 8)
            w.writeU64(file.size)
            w.writeZeros(8 + 12 + 24 + 28 + 4 + 4 + 8 + 4 + 4)
            w.writeU64(flushes.keys.min() ?? lastTid)
            w.writeZeros(8 + 4 + 16)
        }
        let message = CephMessage(.capability, tid: file.isDirty ? lastTid : 0, version: 11, front: front)
        if file.isDirty { flushes[lastTid] = (file.rank, message) }
        (file.isBuffered, file.isDirty) = (false, false)
        send(message, to: file.rank)
    }

    private func release(_ number: InodeNumber, _ id: UInt64, _ sequence: UInt32, to rank: Int) {
        send(
            CephMessage(
                .release,
                front: .encoding { w in
                    w.writeU32(1)
                    w.writeU64(number.rawValue)
                    w.writeU64(id)
                    w.writeU32(0)
                    w.writeU32(sequence)
                }), to: rank)
    }

    /// Drops an inode from the cache, unless changes are unflushed.
    func forget(_ number: InodeNumber) {
        guard let file = files[number], !file.isDirty, flushes.isEmpty else { return }
        files[number] = nil
        release(number, file.grant.id, file.grant.issueSequence, to: file.rank)
    }

    /// Closes and drops all inodes, as an unmount does.
    func forgetAll() {
        for inode in files.keys.sorted() { close(inode) }
        world.run { flushes.isEmpty }
        for inode in files.keys.sorted() { forget(inode) }
    }

    func close(_ number: InodeNumber) {
        files[number]?.grant.wanted = []
        report(number)
    }

    // MARK: Content

    /// Opens a file, and waits for a right.
    private func open(
        _ path: String, flags: UInt32, until right: Rights, then done: @escaping (InodeNumber, File) -> Void
    ) {
        request(flags == 0 ? .open : .create, path, arguments: [0: flags, 4: 0o644]) { [self] reply in
            #expect(reply.errno == 0, "\(path)")
            let number = reply.inode
            let isMet = { [self] in files[number]?.grant.rights.isSuperset(of: right) == true }
            let action = { [self] in files[number].map { done(number, $0) } ?? () }
            if isMet() { action() } else { conditions.append((isMet, action)) }
        }
    }

    private func content(of number: InodeNumber, _ file: File) -> [UInt8] {
        let mapped = file.grant.rights.overlaps([.cacheData, .buffer]) ? file.mapped : nil
        let content = file.cached ?? mapped ?? world.data[number.objectName(0)]?.data ?? []
        if file.grant.rights.contains(.cacheData) { file.cached = content }
        return content
    }

    func write(_ byte: UInt8, at offset: Int, to path: String, then done: @escaping (InodeNumber) -> Void) {
        open(path, flags: 0x42, until: .write) { [self] number, file in
            #expect(file.grant.limit > offset)
            let changed = content(of: number, file).setting(byte, at: offset)
            file.isBuffered = file.grant.rights.contains(.buffer)
            if !file.isBuffered { world.data[number.objectName(0), default: .init()].data = changed }
            // Without `Fb`, libcephfs writes to the OSDs and leaves its cache stale.
            if file.isBuffered || isLinux && file.cached != nil { file.cached = changed }
            (file.size, file.isDirty) = (max(file.size, UInt64(offset + 1)), true)
            done(number)
        }
    }

    func read(_ path: String, then done: @escaping ([UInt8]) -> Void) {
        open(path, flags: 0, until: .read) { [self] number, file in
            let content = content(of: number, file)
            if isLinux, !file.grant.rights.contains(.cacheData), file.mapped == nil { file.mapped = content }
            guard !file.grant.rights.contains(.cacheSize), !isLinux || file.size > 0 else {
                return done(content.resized(to: Int(file.size)))
            }
            request(.getattr, "", base: number, arguments: [0: Rights.cacheSize.rawValue]) {
                done(content.resized(to: Int($0.size)))
            }
        }
    }
}

extension [UInt8] {
    func resized(to size: Int) -> [UInt8] { prefix(size) + [UInt8](repeating: 0, count: Swift.max(0, size - count)) }

    func setting(_ byte: UInt8, at offset: Int) -> [UInt8] {
        var changed = resized(to: Swift.max(count, offset + 1))
        changed[offset] = byte
        return changed
    }
}
