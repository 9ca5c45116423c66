import ArgumentParser
import ClusterMap
@preconcurrency import Glibc
import Wire

/// The options that choose the cluster.
package struct ClusterOptions: ParsableArguments {
    package init() {}

    @Option(
        name: [.short, .customLong("mon"), .customLong("mon-host"), .customLong("mon_host")],
        help: ArgumentHelp(
            """
            The monitors' addresses. Default: the environment variable NACRE_MON, the file that NACRE_CONF names, \
            /etc/nacre/nacre.conf, or \(MonitorAddresses.standard).
            """,
            valueName: "host:port"))
    var mon: String?
    @Option(
        name: .shortAndLong,
        help: ArgumentHelp("A file that names them as `mon_host`, in the form of a ceph.conf.", valueName: "file"))
    var conf: String?
    @Option(
        help: ArgumentHelp("The cluster whose file is /etc/nacre/NAME.conf; any name with --conf.", valueName: "name"))
    package var cluster: String?

    /// The options from the command line, or else those from the environment.
    package var arguments: ClusterArguments {
        ClusterArguments(monitors: mon, file: conf, cluster: cluster).withFallback(Invocation.current.cluster)
    }

    /// Whether any option chooses a cluster.
    package var isNamed: Bool { !arguments.isEmpty() }

    package var monitors: [Endpoint] { get throws(CommandError) { try MonitorAddresses.resolve(arguments) } }
}

/// The identity of the user, and its key. These have no effect while authentication is disabled.
package struct IdentityOptions: ParsableArguments {
    package init() {}

    @Option(
        name: .shortAndLong,
        help: ArgumentHelp("The entity whose key is used. Default: client.admin.", valueName: "client.NAME"))
    var name: String?
    @Option(
        name: [.customLong("id"), .customLong("user")],
        help: ArgumentHelp("The same, without the prefix `client.`.", valueName: "name"))
    var id: String?
    @Option(
        name: [.customShort("k"), .long],
        help: ArgumentHelp(
            """
            The keyring with the key. Default: the environment variable NACRE_KEYRING, or \
            /etc/nacre/CLUSTER.client.NAME.keyring.
            """, valueName: "file"))
    package var keyring: String?
    @Option(
        name: [.customShort("K"), .long],
        help: ArgumentHelp("A file that contains only the key.", valueName: "file"))
    var keyfile: String?
    @Option(
        help: ArgumentHelp("The key itself. Others on this host can see it in the list of processes.", valueName: "key")
    )
    var key: String?

    /// The chosen key. Prints a warning on standard error when others can read it.
    package func key(of cluster: String?) -> KeySource {
        var arguments = KeySource.Arguments()
        (arguments.name, arguments.id, arguments.keyring, arguments.keyfile, arguments.key) = (
            name, id, keyring, keyfile, key
        )
        arguments.cluster = cluster
        arguments = arguments.or(Invocation.current.identity)
        var source = KeySource(CephSettings.current.addingDefaultKey(arguments))
        // A `ceph.conf` may name a keyring that does not exist here, so fall back to the default files.
        if source.entry == nil, case let usual = KeySource(arguments), usual.entry != nil { source = usual }
        if let warning = source.warning { Terminal.printError("\(Invocation.current.program): \(warning)\n") }
        return source
    }
}

/// How a command connects to the cluster and shows its result.
package struct ClientOptions: ParsableArguments {
    package init() {}

    @OptionGroup package var cluster: ClusterOptions

    @OptionGroup package var identity: IdentityOptions

    @Option(help: ArgumentHelp("How long to wait for an answer from a monitor.", valueName: "seconds"))
    var connectTimeout = 10.0

    @Option(name: .shortAndLong, help: "The form of the result.")
    package var format = OutputFormat.plain

    @Flag(help: "Print JSON or XML on several lines.")
    var prettyFormat = false

    package var output: Output { format.output(isPretty: prettyFormat) }

    /// The options with which another command reaches the same cluster, as the same user.
    package var connectionArguments: [String] {
        let options = [
            ("mon", cluster.mon), ("conf", cluster.conf), ("cluster", cluster.cluster), ("name", identity.name),
            ("id", identity.id), ("keyring", identity.keyring), ("keyfile", identity.keyfile), ("key", identity.key),
        ]
        return options.compactMap { name, value in value.map { "--\(name)=\($0)" } }
    }

    /// Connects, runs `body`, and ends the connection.
    package func withCluster(_ body: (ClusterConnection) async throws -> Void) async throws {
        guard connectTimeout > 0, connectTimeout <= 86_400 else {
            throw CommandError(
                errno: EINVAL, "--connect-timeout is \(connectTimeout): give seconds from 0.001 to 86400")
        }
        let connection = try await ClusterConnection.open(
            monitors: try cluster.monitors, key: identity.key(of: cluster.cluster), timeoutSeconds: connectTimeout)
        do {
            try await body(connection)
        } catch {
            await connection.close()
            throw error
        }
        await connection.close()
    }

    /// Runs commands that the monitors answer.
    package func withAdministration(_ body: (Administration) async throws -> Void) async throws {
        let output = output
        try await withCluster { try await body(Administration(monitor: $0, output: output)) }
    }
}

/// The formats of a result, with the names that `rbd` and `ceph` use.
package enum OutputFormat: String, CaseIterable, ExpressibleByArgument {
    case plain
    case json
    case jsonPretty = "json-pretty"
    case xml
    case xmlPretty = "xml-pretty"
    case yaml

    /// Splits `-fjson` into the option and its value, which the parser does not do.
    package static func splitAttachedValues(in arguments: [String]) -> [String] {
        let end = arguments.firstIndex(of: "--") ?? arguments.endIndex
        return arguments[..<end].flatMap { word in
            word.hasPrefix("-f") && Self(rawValue: String(word.dropFirst(2))) != nil
                ? ["-f", String(word.dropFirst(2))] : [word]
        } + arguments[end...]
    }

    package func output(isPretty: Bool) -> Output {
        let format: Output.Format =
            switch self {
            case .plain: .plain
            case .json, .jsonPretty: .json
            case .xml, .xmlPretty: .xml
            case .yaml: .yaml
            }
        // Scripts read the results of Ceph's programs, so messages must not be mixed with them.
        return Output(
            format: format, isPretty: isPretty || self == .jsonPretty || self == .xmlPretty, write: Terminal.show,
            onMessage: Invocation.current.program.isOfCeph ? Terminal.printError : nil)
    }
}
