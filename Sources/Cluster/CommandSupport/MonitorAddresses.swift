import ClusterMap
import Glibc
import Wire

/// The options that select a cluster. Each is nil if it was not given.
package struct ClusterArguments: Sendable {
    /// Addresses of monitors.
    package var monitors: String?
    /// A configuration file with the addresses of the monitors.
    package var file: String?
    /// The name of the cluster whose file is in `/etc/nacre`.
    package var cluster: String?
    /// A file that the environment names. Its other settings also apply when `monitors` are given.
    var environmentFile: String?

    package init(monitors: String? = nil, file: String? = nil, cluster: String? = nil) {
        (self.monitors, self.file, self.cluster) = (monitors, file, cluster)
    }

    /// The default cluster names of Nacre and of Ceph.
    static let defaultNames = ["nacre", "ceph"]

    /// True if no cluster was chosen. A default cluster name without a configuration file does not count as a choice.
    package func isEmpty(in directory: String = MonitorAddresses.directory) -> Bool {
        monitors == nil && file == nil && (cluster == nil || isDefault(directory))
    }

    private func isDefault(_ directory: String) -> Bool {
        guard let cluster else { return false }
        return Self.defaultNames.contains(cluster) && access("\(directory)/\(cluster).conf", F_OK) != 0
    }

    /// These options, or those of the environment if they choose no cluster.
    func withFallback(_ ambient: ClusterArguments) -> ClusterArguments {
        guard !isEmpty() else { return ambient }
        var arguments = self
        arguments.environmentFile = ambient.file ?? ambient.environmentFile
        return arguments
    }

    /// The path of the cluster's configuration file. A file that is named takes precedence. If nothing was chosen, this
    /// is the file of the default cluster, if it exists.
    func configurationPath(in directory: String = MonitorAddresses.directory) throws(CommandError) -> String? {
        if let file { return file }
        guard let cluster, !isDefault(directory) else {
            if let environmentFile, access(environmentFile, R_OK) == 0 { return environmentFile }
            let usual = MonitorAddresses.defaultFile(in: directory)
            return monitors == nil && access(usual, R_OK) == 0 ? usual : nil
        }
        let path = "\(directory)/\(cluster).conf"
        guard !cluster.isEmpty, !cluster.contains("/"), access(path, F_OK) == 0 else {
            throw CommandError(
                errno: ENOENT,
                "there is no cluster '\(cluster)' here: write `mon_host = HOST:PORT` into \(path), or name a monitor with -m"
            )
        }
        return path
    }
}

/// Finds the monitors of the cluster that a command refers to.
package enum MonitorAddresses {
    /// The default port.
    package static let port: UInt16 = 6789
    /// The default monitor port of Ceph's clients.
    package static let cephPort: UInt16 = 3300
    /// The port on a host that also runs Ceph. Such a monitor leaves `cephPort` alone.
    package static let portBesideCeph: UInt16 = 6790
    /// The default address of a monitor.
    package static let standard = "127.0.0.1:\(port)"
    /// The directory with the files of clusters.
    package static let directory = "/etc/nacre"

    /// The file of the default cluster.
    package static func defaultFile(in directory: String = Self.directory) -> String {
        "\(directory)/\(ClusterArguments.defaultNames[0]).conf"
    }

    /// The given addresses, or those in the cluster's file. If a file is named and does not exist, that is an error
    /// even if addresses are given, because the user meant another cluster.
    package static func resolve(
        _ arguments: ClusterArguments, in directory: String = Self.directory
    ) throws(CommandError) -> [Endpoint] {
        let path = try arguments.configurationPath(in: directory)
        let named = try path.map { path throws(CommandError) in
            try ClusterFile(path, for: CephSettings.current.entity, cluster: arguments.cluster)
        }
        if let monitors = arguments.monitors { return try parse(monitors) }
        guard let path, let named else { return try parse(standard) }
        let hosts = named.value(of: "mon_host") ?? named.monitorAddresses.joined(separator: ",")
        guard !hosts.isEmpty else {
            // The file may contain only settings.
            if arguments.isEmpty(in: directory) { return try parse(standard) }
            throw CommandError(errno: EINVAL, "\(path) names no monitor: write `mon_host = HOST:PORT` into it")
        }
        do throws(CommandError) { return try parse(hosts) } catch {
            throw CommandError(errno: error.errno, "\(path): mon_host: \(error)")
        }
    }

    /// Parses addresses that are separated by commas, semicolons or blanks. They may have Ceph's forms:
    /// `v2:HOST:PORT/0`, and `[v2:…,v1:…]` for one monitor.
    static func parse(_ text: String) throws(CommandError) -> [Endpoint] {
        let isSeparator: (Character) -> Bool = { ",; \t".contains($0) }
        var (endpoints, rest) = ([Endpoint](), text.drop(while: isSeparator))
        while !rest.isEmpty {
            var spellings = [rest.prefix { !isSeparator($0) }]
            var end = spellings[0].endIndex
            if protocols.contains(where: rest.dropFirst().hasPrefix), rest.first == "[" {
                var depth = 0
                let inside = rest.dropFirst().prefix { character in
                    depth += character == "[" ? 1 : character == "]" ? -1 : 0
                    return depth >= 0
                }
                spellings = inside.split(whereSeparator: isSeparator)
                end = rest[inside.endIndex...].firstIndex(where: isSeparator) ?? rest.endIndex
            }
            for endpoint in try self.endpoints(of: spellings) where !endpoints.contains(endpoint) {
                endpoints.append(endpoint)
            }
            rest = rest[end...].drop(while: isSeparator)
        }
        guard !endpoints.isEmpty else { throw CommandError(errno: EINVAL, "no monitor is named: give HOST:PORT") }
        return endpoints
    }

    private static let protocols = ["v1:", "v2:", "any:"]

    /// The endpoints to try for a monitor with these addresses.
    private static func endpoints(of spellings: [Substring]) throws(CommandError) -> [Endpoint] {
        var format = spellings.first { $0.hasPrefix("v1:") } ?? spellings[0]
        // `v2` may also be a host name.
        let prefix = protocols.first { format.hasPrefix($0) && UInt16(format.dropFirst($0.count)) == nil }
        format = format.dropFirst(prefix?.count ?? 0)
        if let slash = format.lastIndex(of: "/"), UInt32(format[slash...].dropFirst()) != nil {
            format = format[..<slash]
        }
        let endpoint = try Endpoint(reading: String(format), defaultPort: port)
        // A monitor on the default port accepts only Ceph's clients on Ceph's port, so try the default port too.
        guard prefix != nil, endpoint.port == cephPort else { return [endpoint] }
        return [endpoint, Endpoint(host: endpoint.host, port: port)]
    }
}
