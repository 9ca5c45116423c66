import RADOS
import Wire

/// The location of images, as users write it: `pool[/namespace]`. Images in different namespaces of a pool are
/// independent of each other. The default namespace, which has no name, always exists.
public struct PoolSpec: Hashable, Sendable, CustomStringConvertible {
    /// The pool's name.
    public var pool: Name
    /// The namespace's name; empty for the default namespace.
    public var namespace: Name

    /// The default location: the pool `rbd`.
    public static let standard = PoolSpec(pool: "rbd")

    /// A namespace of a pool, or its default namespace.
    public init(pool: Name, namespace: Name = "") {
        self.pool = pool
        self.namespace = namespace
    }

    /// Parses `pool[/namespace]`. Throws EINVAL with the reason.
    public init(parsing text: String) throws(RBDError) {
        let parts = text.split(atByte: "/", omittingEmptySubsequences: false).map { Name($0) }
        guard parts.count <= 2 else {
            throw .invalid("'\(ImageSpec.displayName(text))' has too many '/': give pool[/namespace]")
        }
        self.init(pool: parts[0], namespace: parts.count == 2 ? parts[1] : "")
        try check()
    }

    /// Throws EINVAL unless both names are valid.
    public func check() throws(RBDError) {
        try ImageSpec.check(pool, "pool")
        guard !namespace.isEmpty else { return }
        try ImageSpec.check(namespace, "namespace")
        guard namespace.utf8.count <= ClientLimits.namespaceBytes else {
            throw .invalid(
                "namespace name of \(namespace.utf8.count) bytes is too long: the limit is \(ClientLimits.namespaceBytes) bytes"
            )
        }
    }

    /// `pool` or `pool/namespace`.
    public var description: String { namespace.isEmpty ? "\(pool)" : "\(pool)/\(namespace)" }
}

extension Cluster {
    /// The pool in this namespace. Throws ENOENT when there is no such pool.
    public func pool(_ spec: PoolSpec) async throws(RADOSError) -> RADOSPool {
        try await pool(named: spec.pool, namespace: spec.namespace)
    }
}
