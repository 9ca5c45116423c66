import CommandSupport
import Glibc
import MonitorCommands
import RBD
import Reports
import Viewers
import Wire

extension Overview {
    /// The monitors' overview, reduced to what the user sees.
    package init(for viewer: Viewer) async throws {
        // Outlast the command's timeout, whose error is clearer.
        self = try await viewer.read("the overview", timeout: .seconds(30)) { () -> Overview in
            try await viewer.monitors.report("overview")
        }.get()
        details?.history = []
        let visibility = try await viewer.visibility()
        if !visibility.includesS3 { details?.sections?.removeAll { $0 == "s3" } }
        guard visibility.isRestricted else { return }
        details?.pools.removeAll { !visibility.includes(pool: $0.name) }
        if details?.pools.allSatisfy({ FileSystemPool($0.name, application: $0.application) == nil }) == true {
            details?.sections?.removeAll { $0 == "files" }
        }
        images.removeAll { !visibility.includes(image: $0.image) }
        log.removeAll { !visibility.includes($0) }
        (pgmap.waiting, health.notes) = ([], nil)
        for code in health.checks.keys { health.checks[code]?.detail = [] }
        health.diagnosis = health.diagnosis?.map { [checks = health.checks] in $0.reduced(to: visibility, checks) }
    }

    fileprivate func isInMaintenance(_ name: String) -> Bool { details?.noout?.contains(name) ?? false }
}

/// A host with its disks.
package struct HostView: Report, Sendable {
    let host: HostReport
    let maintenance: Bool
    let osds: [Overview.OSD]

    package init(_ name: String, for viewer: Viewer) async throws {
        let overview = try await Overview(for: viewer)
        guard let host = overview.details?.hosts?.first(where: { $0.host == name }) else {
            throw CommandError(errno: ENOENT, "there is no host '\(Text.short(name))'")
        }
        (self.host, maintenance) = (host, overview.isInMaintenance(name))
        osds = overview.hosts.flatMap(\.osds).filter { host.osds.contains($0.id) }
    }
}

/// An OSD with its disk.
package struct OSDView: Report, Sendable {
    let host: String
    let osd: Overview.OSD
    let maintenance: Bool
    /// The lines of health checks that name the OSD.
    let problems: [String]

    package init(_ id: Int, for viewer: Viewer) async throws {
        let overview = try await Overview(for: viewer), name = "osd.\(id)"
        let all = overview.hosts.flatMap { host in host.osds.map { (host: host.name, osd: $0) } }
        guard let found = all.first(where: { $0.osd.id == id }) else {
            throw CommandError(errno: ENOENT, "\(name) does not exist")
        }
        (host, osd) = found
        maintenance = [found.host, name].contains(where: overview.isInMaintenance)
        // The health checks on PGs repeat the same cause for each PG.
        let checks = overview.health.checks.filter { !$0.key.hasPrefix("PG_") }.sorted { $0.key < $1.key }
        problems = checks.flatMap(\.value.detail).map(\.message).filter { line in
            line.ranges(of: name).contains { line[$0.upperBound...].first?.isNumber != true }
        }
    }
}

/// A pool with its namespaces and its trash.
package struct PoolView: Report, Sendable {
    struct TrashedImage: Codable {
        /// With the namespace, if there is one.
        let pool: Name
        let id: String
        let name: Name
        let deleted: UInt32
        let keptUntil: UInt32
    }

    let pool: Overview.Pool
    /// False for the pools of S3 and of file systems.
    let hasImages: Bool
    let namespaces: Reading<[Name]>
    let trash: Reading<[TrashedImage]>

    package init(_ name: Name, for viewer: Viewer) async throws {
        let overview = try await Overview(for: viewer)
        hasImages = try await !viewer.visibility().imagePools(only: name).isEmpty
        guard let pool = overview.details?.pools.first(where: { $0.name == name }) else {
            throw CommandError(errno: ENOENT, "pool '\(name)' does not exist")
        }
        async let namespaces = viewer.readAllPools("the namespaces", only: name) { place, _ in
            place.namespace.isEmpty ? [] : [place.namespace]
        }
        trash = try await viewer.readAllPools("the trash", only: name) { place, images in
            try await images.trash().map { id, entry in
                TrashedImage(
                    pool: Name(place.description), id: id, name: entry.name, deleted: entry.deleted.seconds,
                    keptUntil: entry.keptUntil.seconds)
            }.sorted { $0.deleted > $1.deleted }
        }
        (self.pool, self.namespaces) = (pool, try await namespaces)
    }
}

/// The newest lines of the cluster's log that the user sees, oldest first.
package struct LogView: Report, Sendable {
    package static let lineLimit = 2 * Int(MonitorBounds.logLines)

    let lines: [LogReport]

    /// A nil channel selects all.
    package init(channel: String?, level: String, filter: String, limit: Int, for viewer: Viewer) async throws {
        let visibility = try await viewer.visibility()
        let count = visibility.isRestricted || !filter.isEmpty ? Self.lineLimit : limit
        let all: [LogReport] = try await viewer.monitors.report(
            "log last", ["num": "\(count)", "level": level, "channel": channel ?? "*"])
        let filter = TextFilter(filter)
        lines = all.filter { visibility.includes($0) && filter.matches($0.message) }.suffix(limit)
    }
}

extension FileSystemOverview {
    /// The file systems of which the user sees a pool.
    package init(for viewer: Viewer) async throws {
        self = try await viewer.monitors.report(Self.command)
        let visibility = try await viewer.visibility()
        guard visibility.isRestricted else { return }
        fileSystems.removeAll { !$0.pools.contains(where: visibility.includes(pool:)) }
        // The descriptions of blocked clients name other clients' paths.
        for index in fileSystems.indices {
            for rank in fileSystems[index].ranks.indices { fileSystems[index].ranks[rank].waits = [] }
        }
    }
}

extension HealthProblem {
    /// Its sentences may name other pools. The summaries of checks have only numbers.
    fileprivate func reduced(to visibility: Visibility, _ all: [String: HealthReport.Check]) -> HealthProblem {
        let summary =
            switch effect {
            case .dataLost: "Data may be lost."
            case .clientsStopped: "Some clients cannot work."
            case .redundancyReduced: "The redundancy is reduced."
            case .advice: "The cluster needs attention."
            }
        var problem = HealthProblem(
            id: id, effect: effect, summary: summary,
            cause: checks.compactMap { all[$0]?.summary.message }.joined(separator: "; "),
            remedy: effect == .advice ? "" : "Tell an administrator.", since: since, checks: checks)
        problem.images = images.filter { visibility.includes(image: Name($0)) }
        problem.imageCount = problem.images.count
        return problem
    }
}

extension HealthReport.Severity: CaseIterable {
    package static var allCases: [Self] { [.ok, .warning, .error] }
}
