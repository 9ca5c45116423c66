import RBD

extension OwnershipEvent {
    /// One line for the gateway's log: what has happened to an export, and what to do.
    func logLine(about spec: ImageSpec, for user: ImageUser) -> String {
        switch self {
        case .taken(let owner): "\(spec) was taken over from \(ImageSpec.displayName(owner.name))"
        case .lost(let owner):
            "\(spec) was \(owner.map { "taken over by \(ImageSpec.displayName($0.name))" } ?? "taken away by a command or another writer"): "
                + "writes of \(ImageSpec.displayName(user.peer)) fail until \(Self.remedy(for: user))"
        case .refused(let owner):
            "\(spec) belongs to \(ImageSpec.displayName(owner.name)), who took it from a client here: writes from "
                + "here fail until it is closed there, or its lock is broken with 'nacre rbd lock rm'"
        case .shutOut:
            "\(spec) was blocklisted by an administrator, or was taken over, rolled back or moved while this "
                + "gateway was unresponsive: all I/O to it fails here until the gateway is restarted. If only "
                + "its address was blocked, it recovers by itself"
        case .barred(let why):
            "\(spec) was moved to a pool or namespace that this gateway cannot access, and is no longer "
                + "exported here: \(why). Give the gateway's key access, then reconnect the clients"
        }
    }

    private static func remedy(for user: ImageUser) -> String {
        if user.connection != nil { return "the device is mapped again" }
        return user.attachment == nil ? "it disconnects and reconnects" : "it connects with a listed attachment"
    }
}
