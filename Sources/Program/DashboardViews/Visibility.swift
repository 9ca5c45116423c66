import Authentication
import ClusterMap
import CommandSupport
import Glibc
import MonitorCommands
import RBD
import Wire

/// Decides which pools, images and log lines the user of a key sees.
///
/// The monitors' answers describe the whole cluster. A key that is restricted to some pools sees only what is known to
/// belong to them. So it sees no free text that might name another pool's image.
package struct Visibility: Sendable {
    private let capabilities: Capabilities
    private let applications: [Name: String]
    /// False if the key may read any pool, or may read all keys.
    package let isRestricted: Bool

    /// `applications` has the application of each pool.
    package init(_ capabilities: Capabilities, applications: [Name: String]) {
        (self.capabilities, self.applications) = (capabilities, applications)
        // No pool has the empty name, so only a grant for all pools covers it.
        isRestricted =
            !capabilities.rights(in: "").poolWide.contains(.read) && !capabilities.allowsMonitor([.read, .execute])
    }

    private func rights(in pool: Name) -> PoolRights { capabilities.rights(in: pool, for: applications[pool] ?? "") }

    /// Whether the user sees the images of a pool or namespace.
    package func includes(_ place: PoolSpec) -> Bool { mayRead(ImageNaming.directory, in: place) }

    /// Whether the user sees that a pool exists, and how full it is. One of its namespaces is enough for that.
    package func includes(pool: Name) -> Bool { mayRead(ImageNaming.namespaces, in: PoolSpec(pool: pool)) }

    func includes(_ line: LogReport) -> Bool {
        line.pool.map { includes(PoolSpec(pool: $0, namespace: line.namespace ?? "")) } ?? !isRestricted
    }

    /// `image` is the spec of an image or a snapshot.
    package func includes(image: Name) -> Bool {
        !isRestricted || (try? ImageSpec(parsing: image.text)).map { includes($0.place) } == true
    }

    /// The error of a command, unless it names a pool that the user does not see, such as that of a clone.
    package func shown(_ error: CommandError) -> CommandError {
        let namesHiddenPool = applications.keys.contains { pool in
            !includes(pool: pool) && ["\(pool)/", "=\(pool)", "'\(pool)'"].contains { error.description.contains($0) }
        }
        return namesHiddenPool
            ? CommandError(errno: error.errno, "it concerns a pool that your key may not read: ask an administrator")
            : error
    }

    private func mayRead(_ object: ObjectName, in place: PoolSpec) -> Bool {
        guard isRestricted else { return true }
        let prefix = place.namespace.isEmpty ? [] : Array(place.namespace.utf8) + [ObjectName.namespaceSeparator]
        return rights(in: place.pool).missing(.read, on: prefix + object.bytes).isEmpty
    }

    /// The error does not reveal whether the pool exists.
    static let denied = CommandError(
        errno: EACCES, "your key may not read this pool or namespace: ask an administrator for the right")

    /// The visible pools that may have images, or only the given one.
    func imagePools(only pool: Name?) throws(CommandError) -> [Name] {
        if let pool {
            guard includes(pool: pool) else { throw Self.denied }
            guard applications[pool] != nil else { throw CommandError(errno: ENOENT, "pool '\(pool)' does not exist") }
        }
        return applications.filter { name, application in
            name == pool ?? name && includes(pool: name) && application != "s3"
                && FileSystemPool(name, application: application) == nil
        }.keys.sorted()
    }
}
