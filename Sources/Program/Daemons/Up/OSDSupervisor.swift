import ClusterMap
import CommandSupport
import Logging
import Wire

/// Supervises the OSDs of one process. They hold copies of each other's data, so the process survives some failures.
package actor OSDSupervisor {
    /// The directories of OSDs that are running or still expected to start.
    private var left: Set<String>
    /// The running OSDs, by directory.
    private var running: [String: RunningDaemon] = [:]
    /// OSDs that have failed after they started. Only a restart of the process can bring them back.
    private var ended: Set<OSDID> = []
    private let canSpare: @Sendable (Set<OSDID>) async -> Bool
    private let isNeeded: @Sendable () async -> Bool
    private let isRemoved: @Sendable (String) async -> Bool

    /// Supervises the OSDs in these directories, none of which has started yet. `canSpare` returns whether all PGs can
    /// serve without the failed OSDs. `isNeeded` returns whether the process is useful without any OSD. `isRemoved`
    /// returns whether the cluster has removed the OSD of a directory.
    package init(
        _ directories: [String], canSpare: @escaping @Sendable (Set<OSDID>) async -> Bool,
        isNeeded: @escaping @Sendable () async -> Bool = { false },
        isRemoved: @escaping @Sendable (String) async -> Bool = { _ in false }
    ) {
        left = Set(directories)
        self.canSpare = canSpare
        self.isNeeded = isNeeded
        self.isRemoved = isRemoved
    }

    /// Adds a running OSD. The returned daemon fails only if this OSD was the last one, or PGs cannot serve without it.
    package func add(_ osd: RunningDaemon, _ id: OSDID, in directory: String) -> RunningDaemon {
        left.insert(directory)
        running[directory] = osd
        return RunningDaemon(
            ready: osd.ready,
            failed: {
                guard let error = await osd.failed() else { return nil }
                return await self.handleFailure(id, in: directory, error)
            },
            stop: { await self.stop(directory) })
    }

    /// If too few OSDs are left, the process exits, so that the service manager restarts everything. Otherwise, clients
    /// would wait forever.
    private func handleFailure(_ id: OSDID, in directory: String, _ error: CommandError) async -> CommandError? {
        ended.insert(id)
        // Stop the failed OSD, because its open sockets would keep its peers waiting. Refused connections tell them
        // that it is down.
        await stop(directory)
        let last: CommandError?
        if await isRemoved(directory) {
            ended.remove(id)
            last = dropOSD(directory, error)
        } else if await canSpare(ended) {
            last = proceed(without: directory, error)
        } else {
            return CommandError(
                errno: error.errno, "\(error.description). Too few OSDs are left without it: start `nacre up` again")
        }
        guard let last else { return nil }
        guard await isNeeded() else { return last }
        DaemonLog.logger("up").error("this host goes on without an OSD until its next start: \(last.description)")
        return nil
    }

    /// Handles an OSD that cannot start. Returns the error if no OSD is left.
    func handleStartFailure(_ directory: String, _ error: CommandError) async -> CommandError? {
        await isRemoved(directory) ? dropOSD(directory, error) : proceed(without: directory, error)
    }

    private func dropOSD(_ directory: String, _ error: CommandError) -> CommandError? {
        left.remove(directory)
        return left.isEmpty ? error : nil
    }

    /// Handles an OSD that cannot start or has failed. Returns the error if no OSD is left.
    package func proceed(without directory: String, _ error: CommandError) -> CommandError? {
        if let last = dropOSD(directory, error) { return last }
        DaemonLog.logger("up").error(
            """
            the OSD in \(directory) has ended: \(error.description). The others continue. Restart `nacre up` when it is repaired, \
            or remove it with `nacre osd purge` if its data is complete elsewhere
            """)
        return nil
    }

    /// Stops waiting for OSDs that are still starting. Returns false if none is running.
    func stopWaitingForOSDs() -> Bool {
        guard !running.isEmpty else { return false }
        for directory in left.filter({ running[$0] == nil }).sorted() {
            left.remove(directory)
            DaemonLog.logger("up").error(
                """
                the OSD in \(directory) is still starting. The others continue, and it joins them when it serves. If it never \
                does, its disk may hang
                """)
        }
        return true
    }

    /// Only the first call stops the OSD.
    private func stop(_ directory: String) async { await running.removeValue(forKey: directory)?.stop() }
}
