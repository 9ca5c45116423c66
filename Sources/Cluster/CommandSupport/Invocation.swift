import Glibc

/// How a command was invoked: the name of the program, and settings from the environment.
///
/// The command line takes precedence, then Nacre's variables. When invoked as a Ceph program, the command also honours
/// Ceph's variables, with the lowest precedence: `CEPH_ARGS`, `CEPH_CONF` and `CEPH_KEYRING`.
package struct Invocation: Sendable {
    /// The invocation of the running command.
    @TaskLocal package static var current = Invocation()

    /// The name by which the program was called.
    package private(set) var program = ProgramName.nacre
    /// The cluster that is used if the command line names none.
    package private(set) var cluster = ClusterArguments()
    /// The identity that is used if the command line names none.
    package private(set) var identity = KeySource.Arguments()

    /// An invocation with an empty environment.
    package init(_ program: ProgramName = .nacre) { self.program = program }

    /// Reads the environment. Options in `CEPH_ARGS` other than the cluster and the key are put before `arguments`.
    package init(
        _ program: ProgramName, environment: (String) -> String?, arguments: inout [String]
    ) throws(CommandError) {
        if program.isOfCeph {
            let positionals = environment("CEPH_ARGS")?.split(whereSeparator: \.isWhitespace).map(String.init) ?? []
            arguments = try extractOptions(from: positionals) + arguments
            if cluster.isEmpty() {
                cluster.file = environment("CEPH_CONF")
            } else {
                cluster.environmentFile = environment("CEPH_CONF")
            }
            if identity.hasNoKey { identity.keyring = environment("CEPH_KEYRING") }
        }
        self.program = program
        if let monitors = environment("NACRE_MON") {
            cluster = ClusterArguments(monitors: monitors).withFallback(cluster)
        } else if let file = environment("NACRE_CONF") {
            cluster = ClusterArguments(file: file)
        }
        if let keyring = environment("NACRE_KEYRING") {
            (identity.keyring, identity.keyfile, identity.key) = (keyring, nil, nil)
        }
    }

    /// The cluster and the identity that a command line refers to.
    func clusterAndIdentity(typed arguments: [String]) -> (cluster: ClusterArguments, identity: KeySource.Arguments) {
        var typed = Invocation()
        _ = try? typed.extractOptions(from: Array(arguments.prefix { $0 != "--" }))
        return (typed.cluster.withFallback(cluster), typed.identity.or(identity))
    }

    /// The options of every command that choose the cluster and the identity.
    private static let options: [String: WritableKeyPath<Invocation, String?> & Sendable] = [
        "-m": \.cluster.monitors, "--mon": \.cluster.monitors, "--mon-host": \.cluster.monitors,
        "--mon_host": \.cluster.monitors, "-c": \.cluster.file, "--conf": \.cluster.file,
        "--cluster": \.cluster.cluster, "-n": \.identity.name, "--name": \.identity.name, "--id": \.identity.id,
        "--user": \.identity.id, "-k": \.identity.keyring, "--keyring": \.identity.keyring,
        "-K": \.identity.keyfile, "--keyfile": \.identity.keyfile, "--key": \.identity.key,
    ]

    /// Applies these options, and returns the remaining words.
    private mutating func extractOptions(from arguments: [String]) throws(CommandError) -> [String] {
        var (others, rest) = ([String](), arguments.filter { $0 != "--" }[...])
        while let argument = rest.popFirst() {
            let parts = argument.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            guard let option = Self.options[parts[0]] else {
                others.append(argument)
                continue
            }
            guard let value = parts.count == 2 ? parts[1] : rest.popFirst() else {
                throw CommandError(errno: EINVAL, "CEPH_ARGS: the value of \(argument) is missing", isUsage: true)
            }
            self[keyPath: option] = value
        }
        return others
    }
}
