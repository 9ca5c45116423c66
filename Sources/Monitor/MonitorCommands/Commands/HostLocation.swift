import ArgumentParser
import CRUSH
import ClusterMap
import Glibc
import Wire

/// `host locate`: the place of a host in the hierarchy, whether or not it has OSDs.
enum HostLocation {
    struct Locate: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "host locate", "Put a host into a room or a rack, as `nacre up --location` does.",
            discussion: "Missing buckets are created, also that of a host with only a monitor or a gateway.")
        @Argument(help: "Its name.") var host: String
        @Argument(help: ArgumentHelp("Its location, such as datacenter=a.", valueName: "type=name")) var place: [String]
        @Option(
            help: ArgumentHelp("A monitor on this host that `nacre host ls` does not show there.", valueName: "name"))
        var monitor: String?
        /// Sent by a host that starts.
        var starting = false
        static let wire: WireFields = ["place": "args"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.stretchMode, for: "the location of a host")
            var crush = draft.map.crush
            let name = draft.map.host(ofMachine: host), text = place.joined(separator: " ")
            let (hostType, known) = (try crush.existingType("host"), crush.bucket(named: name))
            guard known?.type ?? hostType == hostType else {
                throw CommandFailure(EINVAL, "'\(Text.short(name))' is not a host: `nacre host ls` lists them")
            }
            var location = try CRUSHCommands.parseLocation(place, crush)
            // The host stays below its root, where the rules find it.
            let root = known.flatMap { crush.ancestors(of: $0.id).last } ?? crush.bucket(named: CRUSHMap.defaultRoot)
            if let root, location[root.type] == nil { location[root.type] = root.name }
            if missingBucket(of: location, above: name, crush) != nil {
                try CRUSHCommands.edit(&crush) { crush throws(CRUSHError) in
                    if known == nil { try crush.addBucket(named: name, type: hostType) }
                    try crush.move(name, to: location)
                }
            }
            if let missing = missingBucket(of: location, above: name, crush) {
                throw CommandFailure(
                    EINVAL,
                    "a bucket of '\(Text.short(text))' exists outside of '\(missing)': move it first, or choose another name"
                )
            }
            draft.setCRUSH(crush)
            if let monitor {
                let names = view.quorum.map(\.monitor.name) + draft.records.joiningMonitorNames
                // A host that starts may ask before its monitor has connected.
                guard names.contains(monitor) || starting && monitor.utf8.count <= MonitorBounds.name else {
                    throw CommandFailure(ENOENT, "there is no monitor '\(Text.short(monitor))': see `mon dump`")
                }
                draft.setHost(ofMonitor: monitor, to: name)
            }
            return "\(known == nil ? "the new " : "")host \(name) is in \(text)"
        }
    }

    private static func missingBucket(of location: [TypeID: String], above host: String, _ crush: CRUSHMap) -> String? {
        let above = crush.bucket(named: host).map { crush.ancestors(of: $0.id) } ?? []
        return location.filter { type, name in !above.contains { $0.type == type && $0.name == name } }.values.min()
    }

    /// True if the site of a joining host has fewer than the two monitors that stretch mode can use. The first five
    /// monitors may all be at one site, so two other sites need four more.
    static func lacksMonitor(at place: [String], _ view: ClusterView) -> Bool {
        let crush = view.map.crush, location = (try? CRUSHCommands.parseLocation(place, crush)) ?? [:]
        let type = Rooms(view.map)?.type ?? location.keys.filter { crush.types[$0] != "root" }.max()
        guard let site = type.flatMap({ location[$0] }), view.quorum.count < ClusterView.maxAutomaticMonitors + 4 else {
            return false
        }
        let hosts = crush.bucket(named: site).map { HostTable(view).hosts(in: $0.id, crush) } ?? []
        return hosts.flatMap(\.monitors).count(where: \.isReady) < 2
    }
}
