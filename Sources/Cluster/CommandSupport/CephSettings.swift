import Authentication
import Glibc
import Wire

/// Ceph's settings, which its tools accept as options of every command: `--debug-ms 0`, `--rbd_cache=false`,
/// `--no-mon-config`. Supported settings apply to the current command. The others are ignored.
package struct CephSettings: Sendable {
    /// The settings of the command that is running.
    @TaskLocal package static var current = CephSettings()

    /// The entity whose sections of the cluster's file apply.
    private(set) var entity = EntityName.administrator.text
    private var values: [String: String] = [:]
    /// Selects the cluster's configuration file, which can also contain settings. The file is read only when a setting
    /// is needed. If it is unreadable, the command fails when it looks up the monitors.
    private var cluster: ClusterArguments?

    /// The value of a setting; `name` is spelled with underscores. The command line takes precedence over the file.
    package func value(_ name: String) -> String? {
        if let typed = values[name.replacing("_", with: "-")] { return typed }
        guard let path = try? cluster?.configurationPath() else { return nil }
        let found = (try? ClusterFile(path, for: entity, cluster: cluster?.cluster))?.value(of: name)
        return found?.isEmpty == false ? found : nil
    }

    /// Adds the key that the cluster's file names, unless one is given.
    func addingDefaultKey(_ keyArguments: KeySource.Arguments) -> KeySource.Arguments {
        var named = KeySource.Arguments()
        (named.key, named.keyfile) = (value("key"), value("keyfile"))
        named.keyring = value("keyring")?.split { ",; \t".contains($0) }.joined(separator: ",")
        return keyArguments.or(named)
    }

    /// No settings.
    package init() {}

    /// Removes the settings from the arguments that follow the program's name. Throws if a setting lacks its value.
    package init(from arguments: inout [String]) throws(CommandError) {
        let choices = Invocation.current.clusterAndIdentity(typed: arguments)
        (cluster, entity) = (choices.cluster, choices.identity.entity)
        guard !Self.isDaemonCommand(arguments) else { return }
        var rest: [String] = []
        var typed = arguments[...]
        while let argument = typed.popFirst() {
            guard argument != "--" else {
                rest += [argument] + typed
                break
            }
            let parts = argument.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            let name = parts[0].dropFirst(2).split(separator: "_", omittingEmptySubsequences: false).joined(
                separator: "-")
            if !argument.hasPrefix("--") || !Self.isKnown(name) {
                rest.append(argument)
            } else if parts.count == 2 {
                values[name] = String(parts[1])
            } else if Self.switches.contains(name) {
                values[name] = "true"
            } else if !name.hasPrefix("no-") {
                guard let value = typed.popFirst() else {
                    throw CommandError(errno: EINVAL, "\(argument): its value is missing")
                }
                values[name] = value
            }
        }
        arguments = rest
    }

    /// Whether the arguments start a daemon. Daemons are not configured like Ceph's, so unknown options must not appear
    /// to work.
    private static func isDaemonCommand(_ arguments: [String]) -> Bool {
        ["mon", "nbd", "osd", "up"].contains(arguments.first) && arguments.dropFirst().first?.hasPrefix("-") != false
    }

    private static func isKnown(_ name: String) -> Bool {
        otherKnownOptions.contains(name) || knownOptionPrefixes.contains { name.hasPrefix($0) }
            || (name.hasPrefix("no-") && switches.contains(String(name.dropFirst(3))))
    }

    /// The prefixes of client settings. No option of Nacre has such a prefix.
    private static let knownOptionPrefixes = [
        "auth-", "cephx-", "debug-", "err-to-", "log-", "mon-client-", "ms-", "objecter-", "rados-", "rbd-",
    ]
    private static let otherKnownOptions: Set<String> = [
        "admin-socket", "client-mount-timeout", "no-config-file", "no-mon-config",
    ]

    /// The settings that are true or false, and take no value.
    private static let switches = Set(
        """
        auth-allow-insecure-global-id-reclaim auth-debug auth-expose-insecure-global-id-reclaim
        cephx-cluster-require-signatures cephx-require-signatures cephx-service-require-signatures cephx-sign-messages
        debug-allow-any-pool-priority debug-asok-assert-abort debug-asserts-on-shutdown debug-deliberately-leak-memory
        debug-disable-randomized-ping err-to-graylog err-to-journald err-to-stderr err-to-syslog log-coarse-timestamps
        log-flush-on-exit log-to-file log-to-graylog log-to-journald log-to-stderr log-to-syslog ms-async-rdma-cm
        ms-async-rdma-enable-hugepage ms-async-rdma-support-srq ms-bind-before-connect ms-bind-ipv4 ms-bind-ipv6
        ms-bind-msgr1 ms-bind-msgr2 ms-bind-prefer-ipv4 ms-blackhole-client ms-blackhole-mds ms-blackhole-mgr
        ms-blackhole-mon ms-blackhole-osd ms-compress-secure ms-crc-data ms-crc-header ms-die-on-bad-msg ms-die-on-bug
        ms-die-on-old-message ms-die-on-skipped-message ms-die-on-unhandled-msg ms-dpdk-debug-allow-loopback
        ms-dpdk-hw-flow-control ms-dpdk-lro ms-dump-on-send ms-learn-addr-from-peer ms-tcp-nodelay
        objecter-debug-inject-relock-delay objecter-inject-no-watch-ping objecter-retry-writes-after-first-reply
        rados-tracing rbd-auto-exclusive-lock-until-manual-request rbd-balance-parent-reads rbd-balance-snap-reads
        rbd-blkin-trace-all rbd-blocklist-on-break-lock rbd-cache rbd-cache-block-writes-upfront
        rbd-cache-writethrough-until-flush rbd-clone-copy-on-read rbd-disable-zero-copy-writes
        rbd-discard-on-zeroed-write-same rbd-enable-alloc-hint rbd-invalidate-object-map-on-timeout
        rbd-journal-object-writethrough-until-flush rbd-localize-parent-reads rbd-localize-snap-reads
        rbd-mirror-memory-autotune rbd-mirroring-resync-after-disconnect rbd-move-parent-to-trash-on-remove
        rbd-move-to-trash-on-remove rbd-non-blocking-aio rbd-parent-cache-enabled rbd-skip-partial-discard rbd-tracing
        rbd-validate-names rbd-validate-pool
        """.split(whereSeparator: \.isWhitespace).map(String.init))
}
