import ClusterMap
import KeyValueStore
import OSD
import ObjectStore
import PlacementGroup
import Protocol
import Wire

/// An OSD's production core and store, without sockets and disk: encoded messages are in its inbox.
final class BenchOSD: OSDEnvironment {
    let id: OSDID
    let store: ObjectStore<IdleDevice, RocksDBStore>
    private(set) var core: OSDCore<BenchOSD>!
    private unowned let cluster: WriteBench
    /// Messages that have arrived, with this OSD's session.
    private var inbox: [(payload: Bytes, session: SessionID)] = []
    private var taken: [(payload: Bytes, session: SessionID)] = []
    /// Time in nanoseconds and allocations of its turns.
    var used = (time: UInt64(0), allocations: UInt64(0))

    /// The clock stops here, so that leases do not expire.
    var lastMillisecond = UInt64.max

    init(_ id: OSDID, directory: String, cluster: WriteBench) throws {
        self.id = id
        self.cluster = cluster
        let device = IdleDevice()
        let identity = StoreIdentity(
            cluster: WriteBench.cluster, osd: id, store: UniqueID(high: 7, low: UInt64(id.rawValue)))
        try ObjectStore<IdleDevice, RocksDBStore>.format(device, identity: identity)
        store = try ObjectStore.open(device, try RocksDBStore(directory: directory, create: true))
        core = OSDCore(
            id: id, uuid: identity.store, incarnation: 1, endpoint: WriteBench.endpoint(of: id), environment: self)
    }

    func enqueue(_ payload: Bytes, from session: SessionID) { inbox.append((payload, session)) }

    /// Handles the messages that have arrived, like a turn of the event loop.
    func turn() throws {
        swap(&inbox, &taken)
        for (payload, session) in taken { core.received(try Message(decoding: payload), from: session) }
        taken.removeAll(keepingCapacity: true)
        core.endOfTurn()
        core.turnSent()
        store.collect()
        core.storeCompleted()
    }

    // MARK: OSDEnvironment

    var times: FailureTimeouts { FailureTimeouts() }
    var tuning: PGTuning { PGTuning() }
    var nowMilliseconds: UInt64 { min(nanoseconds() / 1_000_000, lastMillisecond) }
    var wallNanoseconds: UInt64 { nanoseconds() }

    func send(_ message: Message, to session: SessionID) {
        cluster.deliver(message.encoded.joined, on: session, from: id)
    }

    func send(_ message: Message, to sessions: [SessionID]) {
        let encoded = message.encoded.joined
        for session in sessions { cluster.deliver(encoded, on: session, from: id) }
    }

    func connect(to endpoint: Endpoint, osd: OSDID, incarnation: UInt64) -> SessionID {
        WriteBench.session(from: id, to: osd)
    }

    func close(_ session: SessionID) {}
    func setReading(_ isReading: Bool, from session: SessionID) {}
    func requestTurn() {}
    func sendToMonitor(_ message: MonitorMessage) {}
    func stop(because reason: String) { Bench.fail("\(id) stopped: \(reason)") }
    func logNotice(_ text: String) {}
    func warn(_ text: String) {}
    func endPause(_ number: UInt32, for group: PGSlot, afterMilliseconds: UInt64) {}
    func occurred(_ branch: RareBranch) {}
}
