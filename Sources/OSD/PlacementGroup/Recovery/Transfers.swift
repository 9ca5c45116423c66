import Protocol
import Storage
import Wire

/// An object that is being sent to a member.
struct PushKey: Hashable {
    var target: OSDID
    var object: ObjectID
}

/// Work that pauses so that clients keep their share of the time.
enum PausedWork {
    case push(PushKey)
    /// The ack of a pushed chunk, which lets the sender push the next one.
    case confirmation(ObjectID, to: OSDID)
    case scrub

    /// The object that is being sent.
    fileprivate var object: ObjectID? {
        switch self {
        case .push(let key): key.object
        case .confirmation(let object, _): object
        case .scrub: nil
        }
    }
}

/// The objects that this member is sending to others, and its paused work.
struct Transfers {
    private var pushes: [PushKey: OutgoingPush] = [:]
    /// Paused work, by the pause number passed to the host.
    private var paused: [UInt32: PausedWork] = [:]

    subscript(key: PushKey) -> OutgoingPush? { pushes[key] }

    /// True while parts of the object are still to be sent.
    func isSending(_ object: ObjectID) -> Bool { pushes.keys.contains { $0.object == object } }

    /// The transfers of the object, in the order of their targets.
    func keys(of object: ObjectID) -> [PushKey] {
        pushes.keys.filter { $0.object == object }.sorted { $0.target < $1.target }
    }

    // MARK: Objects

    /// Begins a transfer, or records how far it has come.
    mutating func update(_ key: PushKey, _ push: OutgoingPush) { pushes[key] = push }

    mutating func end(_ key: PushKey) { pushes[key] = nil }

    /// Records a write in the pushes of the objects that it changes.
    mutating func recordWrite(by operations: [Transaction.Operation], _ entries: [LogEntry]) {
        guard !pushes.isEmpty else { return }
        for key in pushes.keys.filter({ key in entries.contains { $0.object == key.object } }) {
            pushes[key]?.recordWrite(by: operations, on: key.object)
        }
    }

    /// Handles the ack of a chunk. Returns the push's progress; nil if no ack was outstanding.
    ///
    /// An ack from an earlier push of this object only makes this one continue a little early.
    mutating func recordPartAck(_ key: PushKey) -> OutgoingPush? {
        pushes[key]?.recordPartAck() == true ? pushes[key] : nil
    }

    // MARK: Pauses

    /// The work pauses until the host calls `pauseEnded` with this number.
    mutating func pause(_ work: PausedWork, _ number: UInt32) {
        if case .push(let key) = work { pushes[key]?.pause() }
        paused[number] = work
    }

    /// A pause is over. Returns what may continue.
    mutating func endPause(_ number: UInt32) -> PausedWork? { paused.removeValue(forKey: number) }

    /// The pauses in the transfer of an object, in order.
    func pauses(of object: ObjectID) -> [UInt32] { paused.filter { $0.value.object == object }.keys.sorted() }
}
