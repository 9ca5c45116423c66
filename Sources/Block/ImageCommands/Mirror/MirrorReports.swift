import CommandSupport
import ImageMirroring
import RBD
import Reports
import Sites
import Wire

/// The output of `rbd mirror image status`.
struct MirrorImageReport: Report {
    struct PeerSite: Codable {
        var siteName: String
        var mirrorUuids: String
        var state: String
        var description: String
        var lastUpdate: String
    }

    /// A snapshot that the primary keeps for the other site.
    struct Snapshot: Codable {
        var id: UInt64
        var name: Name
        var demoted: Bool
        var mirrorPeerUuids: [String]
    }

    var name: Name
    var globalId: String
    /// Such as `up+replaying`.
    var state: String
    var description: String
    var lastUpdate: String
    var peerSites: [PeerSite]
    var snapshots: [Snapshot]

    init(_ status: MirrorStatus, peer: SiteToken?) {
        let (image, uuids) = (status.image, peer.map { [$0.address.cluster.description] } ?? [])
        (name, globalId) = (image.info.name, image.mirror.globalID.description)
        (state, description, lastUpdate) = (status.own.text, status.own.description, Self.formatTime(status.own.time))
        peerSites = uuids.compactMap { uuid in
            status.peer.map {
                PeerSite(
                    siteName: peer?.name ?? "", mirrorUuids: uuid, state: $0.text, description: $0.description,
                    lastUpdate: Self.formatTime($0.time))
            }
        }
        snapshots = (image.mirror.isCopy ? [] : image.rounds).map {
            Snapshot(id: $0.id.rawValue, name: $0.name, demoted: $0.name == image.mirror.base, mirrorPeerUuids: uuids)
        }
    }

    /// A time in UTC, in the form that programs written for Ceph parse; empty for never.
    static func formatTime(_ seconds: UInt64) -> String {
        seconds == 0 ? "" : String(Text.time(seconds).prefix(19)).replacing("T", with: " ")
    }

    var text: String {
        var lines = [
            "\(name):", "  global_id:   \(globalId)", "  state:       \(state)", "  description: \(description)",
            "  last_update: \(lastUpdate)",
        ]
        for site in peerSites {
            lines += [
                "  peer_sites:", "    name: \(Text.clean(site.siteName))", "    state: \(site.state)",
                "    description: \(site.description)", "    last_update: \(site.lastUpdate)",
            ]
        }
        if !snapshots.isEmpty {
            lines += ["  snapshots:"] + snapshots.map { "    \($0.id) \($0.name)\($0.demoted ? " (demoted)" : "")" }
        }
        return lines.joined(separator: "\n")
    }
}

/// The output of `rbd mirror pool status`.
struct MirrorPoolReport: Report {
    enum Health: String, Codable, CaseIterable {
        case ok = "OK"
        case warning = "WARNING"
        case error = "ERROR"
    }

    struct Summary: Codable {
        var health: Health
        var daemonHealth: Health
        var imageHealth: Health
        /// The number of images in each state.
        var states: [String: Int]
        /// The image whose copy lags the most, and its lag in seconds.
        var furthestBehind: Name?
        var secondsBehind: UInt64?
    }

    struct Daemon: Codable {
        var serviceId: String
        var health = Health.ok
    }

    var summary: Summary
    /// Only with --verbose.
    var daemons: [Daemon]?
    var images: [MirrorImageReport]?
    /// The mirrored namespaces of a pool, each with its `name`.
    private var namespaces: [MirrorPoolReport]?
    private var name: String?

    init(_ statuses: [MirrorStatus], services: [String], peer: SiteToken?, isVerbose: Bool) {
        func health(_ state: SiteState) -> Health {
            state.activity == .error
                ? .error : state.isUp && [.replaying, .stopped].contains(state.activity) ? .ok : .warning
        }
        func worst(_ all: [Health]) -> Health { Health.allCases.last(where: all.contains) ?? .ok }
        let states = statuses.map(\.summary)
        let (daemonHealth, imageHealth) = (services.isEmpty ? Health.warning : .ok, worst(states.map(health)))
        summary = Summary(
            health: worst([daemonHealth, imageHealth]), daemonHealth: daemonHealth, imageHealth: imageHealth,
            states: states.reduce(into: [:]) { $0[$1.activity.rawValue, default: 0] += 1 })
        let copied = statuses.compactMap { status in status.copiedTime.map { (name: status.image.info.name, time: $0) }
        }
        if let oldest = copied.min(by: { $0.time < $1.time }) {
            let now = UInt64(Images.systemTime().seconds)
            (summary.furthestBehind, summary.secondsBehind) = (oldest.name, now - min(now, oldest.time))
        }
        guard isVerbose else { return }
        (daemons, images) = (services.map { Daemon(serviceId: $0) }, statuses.map { MirrorImageReport($0, peer: peer) })
    }

    mutating func add(_ report: MirrorPoolReport, of namespace: PoolSpec) {
        var report = report
        report.name = namespace.description
        namespaces = (namespaces ?? []) + [report]
    }

    var text: String {
        var lines = [
            "health: \(summary.health.rawValue)", "daemon health: \(summary.daemonHealth.rawValue)",
            "image health: \(summary.imageHealth.rawValue)", "images: \(summary.states.values.reduce(0, +)) total",
        ]
        lines += summary.states.sorted { $0.key < $1.key }.map { "    \($0.value) \($0.key)" }
        if let name = summary.furthestBehind, let seconds = summary.secondsBehind {
            lines.append("furthest behind: \(name), \(TextFormat.duration(seconds))")
        }
        if let daemons { lines += ["", "DAEMONS"] + daemons.map { "service \($0.serviceId)" } }
        if let images { lines += ["", "IMAGES"] + images.map { $0.text + "\n" } }
        for inner in namespaces ?? [] { lines += ["", "NAMESPACE \(inner.name ?? "")", inner.text] }
        return lines.joined(separator: "\n")
    }
}

/// The output of `rbd mirror pool info`.
struct MirrorPoolInfo: Report {
    struct Site: Codable {
        var uuid: String
        var siteName: String
        var mirrorUuid: String
        var direction: String?
        var monHost: String?

        init(_ token: SiteToken, direction: String?, withAddresses: Bool) {
            (uuid, siteName, mirrorUuid) = ("\(token.address.cluster)", token.name, "\(token.address.cluster)")
            self.direction = direction
            monHost = withAddresses ? token.address.monitors.map(\.description).joined(separator: ",") : nil
        }
    }

    var mode: String
    var siteName: String?
    var peers: [Site]?
    var witness: Site?
    /// True while this site writes without votes.
    var resumed: Bool?

    init(_ mode: MirrorMode?, _ link: MirrorLink?, withAddresses: Bool) {
        self.mode = mode?.rawValue ?? "disabled"
        guard let link else { return }
        (siteName, resumed) = (link.siteName, link.isResumed)
        peers = link.peer.map { [Site($0, direction: "rx-tx", withAddresses: withAddresses)] } ?? []
        witness = link.witness.token.map { Site($0, direction: nil, withAddresses: true) }
    }

    var text: String {
        var lines = ["Mode: \(mode)"]
        guard let siteName, let peers else { return lines[0] }
        lines += ["Site Name: \(siteName)", "Witness: \(witness?.monHost ?? "none")"]
        if resumed == true { lines.append("This site writes without votes until the other site answers.") }
        lines += ["", "Peer Sites:" + (peers.isEmpty ? " none" : "")]
        for peer in peers {
            lines += ["", "UUID: \(peer.uuid)", "Name: \(Text.clean(peer.siteName))", "Direction: rx-tx"]
            if let hosts = peer.monHost { lines.append("Mon Host: \(hosts)") }
        }
        return lines.joined(separator: "\n")
    }
}

/// The mirroring of an image, in the output of `rbd info`.
struct MirroringReport: Codable {
    var mode = "snapshot"
    var state = "enabled"
    var globalId: String
    var primary: Bool

    init(_ mirror: ImageMirror) { (globalId, primary) = (mirror.globalID.description, mirror.role == .primary) }

    var text: String {
        "\tmirroring state: \(state)\n\tmirroring mode: \(mode)\n\tmirroring global id: \(globalId)\n\tmirroring primary: \(primary)\n"
    }
}
