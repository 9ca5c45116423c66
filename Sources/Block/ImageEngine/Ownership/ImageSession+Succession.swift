import NIOCore
import Protocol
import RADOS
import Wire

/// How a session continues in the gateway's next process; see `HandedSession`.
extension ImageSession {
    /// Must be called on the loop.
    package var handedSession: HandedSession? { HandedSession(of: image) }

    /// The changes that wait or are in flight. Those without data write zeros. Must be called on the loop.
    package var unfinishedChanges: [(reply: Reply, data: Bytes?, length: UInt64, keepsSpace: Bool)] {
        let all =
            image.parked.all(.ownership) + image.parked.all(.vote) + image.requests.indices.compactMap(image.asParked)
        return all.compactMap { change in
            switch change.kind {
            case .write(let data): return (change.reply, data, change.length, false)
            case .discard: return (change.reply, nil, change.length, false)
            case .provision: return (change.reply, nil, change.length, true)
            case .read, .map: return nil
            }
        }
    }

    /// Takes the place of a session that has served the same clients. Must be called before any operation. After an
    /// error, the session must be closed.
    package func succeed(_ former: HandedSession, until deadline: NIODeadline) async throws -> HandedSession.Inheritance
    {
        let opened = backing
        guard opened.snapshot == nil else { return .nothing }
        let (claimant, peers) = try await loop.submit { [self] in (makeClaimant(), users.present) }.get()
        let inheritance = await former.claim(
            for: claimant, cookie: opened.cookie, peers: peers, yields: user.yields, of: opened.info,
            in: ImageStore(pool: opened.pool)
        ) { .now() < deadline }
        let isUsable = try await loop.submit { [self] in info.id == opened.info.id && image.inherit(inheritance) }.get()
        guard isUsable else {
            throw RBDError(errno: Errno.inputOutput, "image '\(store.displayName(info.name))' cannot be taken over")
        }
        return inheritance
    }
}
