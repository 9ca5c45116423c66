import CommandSupport
import Glibc
import Protocol
import RADOS
import Reports
import S3
import S3Format
import Wire

/// The user management of `nacre s3`.
package struct S3Administration: Sendable {
    let cluster: Cluster
    let output: Output

    package init(cluster: Cluster, output: Output) { (self.cluster, self.output) = (cluster, output) }

    /// What a store needs from this cluster.
    package static func services(of cluster: Cluster, _ index: RADOSPool) -> ClusterServices {
        var services = ClusterServices()
        services.reportFailure = cluster.recordFailure
        services.freeSpace = { await freeSpace(in: cluster) }
        services.settings = { await cluster.clientSettings() ?? DaemonSettings() }
        services.announce = { bucket throws(RADOSError) in
            // A timeout is harmless: by then, the cache of any gateway that did not answer has expired.
            do throws(RADOSError) { _ = try await index.notify(BucketCatalog.announcements, Bytes(bucket.text)) } catch
            {
                guard error.isAnswer, error.errno == ENOENT else { throw error }
            }
        }
        return services
    }

    /// The free bytes of the data pool; nil if the monitors do not report them.
    private static func freeSpace(in cluster: Cluster) async -> UInt64? {
        guard let reply = try? await cluster.command(["df"], timeout: ClusterConnection.commandTime), reply.errno == 0,
            let report = try? SpaceReport(json: reply.output),
            let stats = report.pools.first(where: { $0.name == S3Store.dataPool })?.stats
        else { return nil }
        guard stats.quotaBytes > 0 else { return stats.maxAvail }
        return min(stats.maxAvail, stats.quotaBytes - min(stats.quotaBytes, stats.stored))
    }

    func run<Value>(_ body: (S3Users) async throws(RADOSError) -> Value) async throws(CommandError) -> Value {
        let users = S3Users(index: try await S3Pools(of: cluster).index)
        do throws(RADOSError) { return try await body(users) } catch { throw CommandError(error) }
    }

    /// Runs `body` with the S3 store. It writes no data, so the store needs no instance id.
    func withStore<Result: Sendable>(
        settings: DaemonSettings = DaemonSettings(), _ body: (S3Store) async throws(S3Error) -> Result
    ) async throws(CommandError) -> Result {
        let pools = try await S3Pools(of: cluster)
        var services = Self.services(of: cluster, pools.index)
        services.settings = { settings }
        let store = S3Store(index: pools.index, data: pools.data, instance: 0, now: { Self.now }, services: services)
        do throws(S3Error) { return try await body(store) } catch {
            let errnos: [S3Error.Code: Int32] = [.noSuchBucket: ENOENT, .notImplemented: EOPNOTSUPP]
            throw CommandError(errno: errnos[error.code] ?? EIO, error.description)
        }
    }

    /// Applies lifecycle rules, and removes data that no object refers to. With `isAll`, also removes data that
    /// downloads may still read.
    package func sweep(isAll: Bool) async throws(CommandError) {
        try await withStore(settings: try await lifecycleSettings()) { store throws(S3Error) in
            try await store.sweep(isAll: isAll)
        }
    }

    /// The length of a day in lifecycle rules, as the monitors have it.
    private func lifecycleSettings() async throws(CommandError) -> DaemonSettings {
        let day = DaemonOption.lifecycleDay.name
        do throws(any Error) {
            let reply = try await cluster.command(["config", "get"], arguments: ["who": "client", "key": day])
            // If the monitors do not know the option, its default applies.
            if reply.errno == ENOENT { return DaemonSettings() }
            guard reply.errno == 0 else { throw CommandError(errno: reply.errno, reply.message) }
            return DaemonSettings([day: String(reply.output).filter(\.isNumber)])
        } catch {
            let reason = CommandError(error)
            throw CommandError(errno: reason.errno, "nothing was swept, because \(day) cannot be read: \(reason)")
        }
    }

    /// The current time.
    package static var now: S3Timestamp { time(of: CLOCK_REALTIME) }
    package static var uptime: S3Timestamp { time(of: CLOCK_BOOTTIME) }

    private static func time(of clock: clockid_t) -> S3Timestamp {
        var time = timespec()
        clock_gettime(clock, &time)
        return S3Timestamp(milliseconds: UInt64(time.tv_sec) * 1000 + UInt64(time.tv_nsec) / 1_000_000)
    }

    /// A new key. An access key or secret that is not given is generated at random.
    private static func makeKey(_ access: String?, _ secret: String?) -> S3Users.User.Key {
        var key = S3Users.newKey()
        if let access { key.access = access }
        if let secret { key.secret = secret }
        return key
    }

    /// Creates a user with a key. `endpoint` appears in the example client commands.
    package func createUser(
        _ name: Name, displayName: String?, accessKey: String?, secretKey: String?, endpoint: String, inherits: Bool
    ) async throws(CommandError) {
        if !inherits,
            let bucket = try await withStore({ store throws(S3Error) in try await store.bucket(namingFormerUser: name) }
            )
        {
            throw CommandError(
                errno: EEXIST,
                "the policy of bucket '\(bucket)' still names the removed user '\(name)': choose another name, or add --inherit-policies"
            )
        }
        try await run { users throws(RADOSError) in
            let user = try await users.create(
                name, displayName: displayName ?? name.text, key: Self.makeKey(accessKey, secretKey), at: Self.now)
            show(user.name, user.keys[0], endpoint)
        }
    }

    private func show(_ user: Name, _ key: S3Users.User.Key, _ endpoint: String) {
        let report = S3KeyReport(user, key)
        output.show(report, as: XMLNames("key")) { S3ClientExamples.text($0, endpoint) }
    }

    /// Shows the names of all users.
    package func listUsers() async throws(CommandError) {
        try await run { users throws(RADOSError) in
            let names = try await users.list()
            output.show(names.map(\.text), as: XMLNames("users", "user")) { $0.map { $0 + "\n" }.joined() }
        }
    }

    /// Shows a user with keys, limits and buckets.
    package func showUser(_ name: Name) async throws(CommandError) {
        let user = try await user(name)
        let sharing = try await withStore { store throws(S3Error) in try await store.sharing(of: name) }
        let report = S3UserReport(
            user: user.name, displayName: user.displayName,
            keys: user.keys.map { S3KeyReport(name, $0) },
            buckets: user.buckets, maxObjects: user.quota.objects ?? 0, maxSize: user.quota.bytes ?? 0,
            usage: try await withStore { store throws(S3Error) in try await store.usageScanner.usage(of: name) }.map(
                S3BucketReport.init),
            tempUrlKeys: sharing.urlKeys.map { .init(bucket: $0.bucket, key: $0.key) }, sharedBuckets: sharing.buckets)
        output.show(report, as: XMLNames("user")) { $0.text }
    }

    /// Limits what a user may store. Nil leaves a limit as it is, and 0 removes it.
    package func setUserQuota(_ name: Name, objects: UInt64?, size: ByteCount?) async throws(CommandError) {
        try await run { users throws(RADOSError) in
            try await users.limit(name, objects: objects, bytes: size?.rawValue)
        }
    }

    /// Removes a user who has no buckets.
    package func removeUser(_ name: Name) async throws(CommandError) {
        _ = try await user(name)
        try await withStore { store throws(S3Error) in _ = try await store.index.registry.record(.formerUser(name)) }
        try await run { users throws(RADOSError) in try await users.remove(name) }
    }

    func user(_ name: Name) async throws(CommandError) -> S3Users.User {
        try await run { users throws(RADOSError) in try await users.user(name) }
    }

    /// Adds an access key to a user.
    package func createKey(
        of user: Name, accessKey: String?, secretKey: String?, scope: KeyScope?, endpoint: String
    ) async throws(CommandError) {
        try await run { users throws(RADOSError) in
            var key = Self.makeKey(accessKey, secretKey)
            key.scope = scope
            try await users.addKey(key, to: user)
            show(user, key, endpoint)
        }
        if scope?.prefix.text.contains("*") == true {
            Notice.printMessage("--prefix is no pattern: its * matches only a *")
        }
        if let bucket = scope?.bucket,
            try await !withStore({ store throws(S3Error) in try await store.catalog.exists(bucket) })
        {
            Notice.printMessage("bucket '\(bucket)' does not exist, and this key cannot create it")
        }
    }

    /// Removes one of a user's keys.
    package func removeKey(_ accessKey: String, of user: Name) async throws(CommandError) {
        try await run { users throws(RADOSError) in try await users.removeKey(accessKey, from: user) }
        let sharing = try await withStore { store throws(S3Error) in try await store.sharing(of: user) }
        if !sharing.urlKeys.isEmpty {
            Notice.printMessage("temporary URLs of '\(user)' still work: `nacre s3 key rm-temp-url \(user)` ends them")
        }
        if !sharing.buckets.isEmpty {
            Notice.printMessage(
                "policies or ACLs may still open buckets of '\(user)': see `nacre s3 user info \(user)`")
        }
    }

    func removeURLKeys(of user: Name) async throws(CommandError) {
        _ = try await self.user(user)
        try await withStore { store throws(S3Error) in try await store.removeURLKeys(of: user) }
    }
}
