import ClusterMap
import ClusterState
import Protocol
import Reports
import Wire

/// Everything that a command may read: the stored state, and the reports of OSDs.
package struct ClusterView {
    package let identity: MonitorIdentity
    package let map: OSDMap
    package let pgs: PGTable
    package let watch: OSDTracker
    /// The time of day, in seconds since 1970.
    package let wallSeconds: UInt64
    /// Records that only monitors see.
    package let records: MonitorRecords
    /// Returns this many random bytes that cannot be predicted.
    package fileprivate(set) var unguessable: (Int) -> Bytes
    /// Connected OSDs that have confirmed that they have their key.
    package let osdsWithKey: () -> Set<OSDID>
    /// The format levels that connected OSDs and clients can read.
    package let peerLevels: () -> (osds: [OSDID: FormatLevel], clients: [String: FormatLevel])
    /// The connected entities, as they have authenticated.
    package let connectedEntities: () -> Set<String>
    /// The connected clients that have authenticated, in order.
    package let clientsWithKeys: () -> [AccessQuery.Client]
    /// The monitors; empty when only one is simulated.
    package let quorum: [QuorumMember]
    /// Reads the encoded first map.
    package fileprivate(set) var firstMap: () -> Bytes
    /// Reads the map of an earlier epoch; nil if it is gone.
    package fileprivate(set) var storedMap: (Epoch) -> OSDMap?
    /// Lines of the cluster log that are in no epoch yet.
    package let lines: [LogLine]
    /// The reports of gateways.
    package let gateways: GatewayTracker
    /// The newest report of each pool's schedules.
    package let schedules: [PoolID: ScheduleReport]
    /// The reports of backup and mirror services.
    package let services: ServiceTracker
    /// The reports of gateways and services on their pending requests, errors and jobs.
    package let daemons: DaemonTracker
    /// Whether this process of an OSD has a session with the monitors.
    package let isConnected: (OSDIncarnation) -> Bool
    package let metadataServers: MetadataServerTracker
    package let usage: UsageHistory
    /// The monitor's monotonic clock.
    package let nowMilliseconds: UInt64
    /// The addresses from which OSDs try to boot while they are up elsewhere.
    package let duplicateOSDs: [OSDID: Endpoint]
    /// The values of options that were given when this monitor was started.
    package let started: [String: String]
    /// When this monitor began to lead, in seconds since 1970.
    package let leaderSince: UInt64

    /// The milliseconds since the holder of the maintenance lock last reported.
    package let lockSilence: UInt64

    package init(
        identity: MonitorIdentity, map: OSDMap, pgs: PGTable, watch: OSDTracker, wallSeconds: UInt64,
        records: MonitorRecords, unguessable: @escaping (Int) -> Bytes, osdsWithKey: @escaping () -> Set<OSDID>,
        peerLevels: @escaping () -> (osds: [OSDID: FormatLevel], clients: [String: FormatLevel]),
        connectedEntities: @escaping () -> Set<String>, clientsWithKeys: @escaping () -> [AccessQuery.Client],
        quorum: [QuorumMember], firstMap: @escaping () -> Bytes, storedMap: @escaping (Epoch) -> OSDMap?,
        lines: [LogLine], gateways: GatewayTracker, duplicateOSDs: [OSDID: Endpoint], started: [String: String],
        leaderSince: UInt64,
        lockSilence: UInt64, schedules: [PoolID: ScheduleReport], services: ServiceTracker,
        daemons: DaemonTracker, isConnected: @escaping (OSDIncarnation) -> Bool,
        metadataServers: MetadataServerTracker, usage: UsageHistory,
        nowMilliseconds: UInt64
    ) {
        self.identity = identity
        self.map = map
        self.pgs = pgs
        self.watch = watch
        self.wallSeconds = wallSeconds
        self.records = records
        self.unguessable = unguessable
        self.osdsWithKey = osdsWithKey
        self.peerLevels = peerLevels
        self.connectedEntities = connectedEntities
        self.clientsWithKeys = clientsWithKeys
        self.quorum = quorum
        self.firstMap = firstMap
        self.storedMap = storedMap
        self.lines = lines
        self.gateways = gateways
        self.duplicateOSDs = duplicateOSDs
        self.started = started
        self.leaderSince = leaderSince
        self.lockSilence = lockSilence
        self.schedules = schedules
        self.services = services
        self.daemons = daemons
        self.isConnected = isConnected
        self.metadataServers = metadataServers
        self.usage = usage
        self.nowMilliseconds = nowMilliseconds
    }

    package var pgStates: PGStates { PGStates(map, pgs, watch) }

    /// The PGs of a pool in order.
    package func states(of pool: Pool) -> [PGState] { pgStates.states(of: pool) }

    /// All PGs in order.
    package var allStates: [PGState] { pgStates.all }
}

/// A view that another thread may read. It holds only values, and cannot call the monitor's process.
package struct DetachedView: @unchecked Sendable {
    package private(set) var view: ClusterView

    package init(_ view: ClusterView) {
        self.view = view
        self.view.unguessable = { _ in preconditionFailure("a query in the background makes a key") }
        self.view.firstMap = { preconditionFailure("a query in the background reads the store") }
        self.view.storedMap = { _ in preconditionFailure("a query in the background reads the store") }
    }
}
