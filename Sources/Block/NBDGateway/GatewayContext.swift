import RBD
import Synchronization

/// The state that all exports of a gateway share: the shutdown flag and the logs.
final class GatewayContext: Sendable {
    private let stopping = Atomic(false)
    private let handingOver = Atomic(false)
    private let use: GatewayActivity
    private let log: @Sendable (String) -> Void

    init(_ use: GatewayActivity, log: @escaping @Sendable (String) -> Void) { (self.use, self.log) = (use, log) }

    var parentCache: ParentCache { use.parentCache }

    /// True once the server is shutting down and disconnects its clients.
    var isStopping: Bool { stopping.load(ordering: .relaxed) }
    func willStop() { stopping.store(true, ordering: .relaxed) }
    /// True once the server leaves its clients to a successor.
    var isHandingOver: Bool { handingOver.load(ordering: .relaxed) }
    func willHandOver() { handingOver.store(true, ordering: .relaxed) }

    /// Writes to the gateway's log, and to the cluster's.
    func record(_ text: String, about spec: ImageSpec) {
        log("\(spec): \(text)")
        use.recordEvent(spec, text)
    }

    /// Logs an ownership event of a writer. Each displacement appears once in the cluster log. Normally, the new
    /// owner's gateway reports it. This gateway reports it if there is no such gateway, or if the new owner counts as
    /// the same writer.
    func record(_ event: OwnershipEvent, of user: ImageUser, about spec: ImageSpec) {
        // The device has reconnected.
        if case .lost(let owner?) = event, owner.seat == user.seat, user.connection != nil { return }
        switch event {
        // A blocklisted path only reconnects.
        case .shutOut, .lost(_?): if user.pathHost != nil { return }
        case .taken, .lost(nil), .refused, .barred: break
        }
        log(event.logLine(about: spec, for: user))
        let client = ImageSpec.displayName(user.peer)
        switch event {
        case .taken(let former): use.recordTakeover(spec, from: former)
        case .lost(nil): use.recordEvent(spec, "\(client) may no longer write")
        case .lost(let owner?) where (owner.seat.isEmpty || owner.seat == user.seat) && !owner.isShared,
            .refused(let owner):
            use.recordEvent(spec, "\(client) was displaced by \(ImageSpec.displayName(owner.name))")
        case .shutOut: use.recordEvent(spec, "the session of \(client) was blocklisted")
        case .barred:
            use.recordEvent(spec, "\(client) is cut off: the gateway's key does not allow the image's new place")
        case .lost: break
        }
    }
}
