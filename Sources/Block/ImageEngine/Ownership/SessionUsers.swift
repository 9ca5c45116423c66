import Protocol
import RADOS
import Storage
import Wire

/// The gateway clients that use an image through one session, for display.
struct SessionUsers: Sendable {
    private(set) var present: [String]
    var listedInHeader: [String]
    /// The header is being updated.
    var isUpdatingHeader = false

    init(_ peer: String) { (present, listedInHeader) = ([peer].filter { !$0.isEmpty }, [peer].filter { !$0.isEmpty }) }

    /// Records one name for each connection. The last user to leave stays listed until the image is closed.
    mutating func recordClients(_ clients: [String]) {
        var seen: Set<String> = []
        let users = clients.map(ImageUser.truncated).filter { !$0.isEmpty && seen.insert($0).inserted }
        if !users.isEmpty { present = Array(users.prefix(OwnershipLimits.maxPeers)) }
    }

    /// Writes the users of a session to the header, and keeps the rest of its entry. If that fails, the users are only
    /// missing from reports.
    static func save(_ peers: [String], of cookie: UInt64, inHeader id: String, of pool: any ObjectPool) async {
        let (header, key) = (ImageNaming.header(id), ImageNaming.openHandleKey(cookie))
        for _ in 0..<ImageLimits.attempts {
            guard let outputs = try? await pool.perform([.getOmap(keys: [key])], on: header) else { return }
            let entries = try? [KeyValue](decoding: outputs.first ?? .empty, atMost: 1)
            guard let before = entries?.first?.value, var record = try? OpenHandleRecord(decoding: before) else {
                return
            }
            record.peers = peers
            do {
                try await pool.perform(
                    .swap(key, from: before, to: record.encoded, after: [.tryWhenFull, .assertExists]), on: header)
                return
            } catch {
                // This session may have just taken over the image.
                guard error.isAnswer, error.errno == Errno.canceled else { return }
            }
        }
    }
}

extension ImageSession {
    /// Sets the current users of the image through this session. Must be called on the loop.
    public func isUsed(by clients: [String]) {
        users.recordClients(clients)
        updateUsersInHeader()
    }

    /// Updates the users in the header. Users may connect or disconnect during the update.
    func updateUsersInHeader() {
        guard users.present != users.listedInHeader, !users.isUpdatingHeader, snapshot == nil, closing == nil else {
            return
        }
        users.isUpdatingHeader = true
        let (pool, id, cookie, loop, peers) = (backing.pool, info.id, cookie, loop, users.present)
        Task { [weak self] in
            await SessionUsers.save(peers, of: cookie, inHeader: id, of: pool)
            loop.execute { [weak self] in
                guard let self else { return }
                users.listedInHeader = peers
                users.isUpdatingHeader = false
                updateUsersInHeader()
            }
        }
    }
}

extension ImageSession {
    /// Reserves a former name of the image in this pool, because some users still know the image by it. A failure is
    /// ignored.
    public func isUsed(byFormerName name: Name, of pool: RADOSPool) async {
        try? await FormerNames(ImageStore(pool: pool)).note(cookie, asUserOf: name)
    }
}

extension ImageClients {
    func users(ofHeader id: String, _ name: Name) async throws(RBDError) -> [UInt64: [String]] {
        var peers: [UInt64: [String]] = [:]
        for handleRecord in try await openHandles(ofHeader: id, name) where !handleRecord.peers.isEmpty {
            if let watcher = handleRecord.watcher { peers[watcher.cookie] = handleRecord.peers }
        }
        return peers
    }

    /// The watchers of an image as readable text, each with its users.
    package func describeWatchers(_ watchers: [Watcher], ofHeader id: String, _ name: Name) async -> String {
        let peers = (try? await users(ofHeader: id, name)) ?? [:]
        return watchers.map { $0.label(peers[$0.cookie] ?? []) }.joined(separator: ", ")
    }
}

extension Watcher {
    /// `nbd@host:812/10.0.0.7:40112`, with commas between several clients.
    public func label(_ peers: [String]) -> String {
        let users = peers.map { ImageSpec.displayName($0) }.joined(separator: ",")
        return ImageSpec.displayName(name) + (users.isEmpty ? "" : "\(ImageOwner.separator)\(users)")
    }
}
