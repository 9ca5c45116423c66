import CommandSupport
import Glibc
import Protocol
import RADOS
import Reports
import Storage
import Wire

/// Implements the object commands of `nacre rados` for one pool, with the messages and formats of `rados`.
struct RadosAdministration: Sendable {
    let cluster: Cluster
    let poolName: Name
    let namespace: Name
    let output: Output
    /// Writes text unchanged to standard output.
    let write: @Sendable (String) -> Void
    /// If set, the name must still stand for this pool.
    var poolID: PoolID?

    /// The request size in bytes for reading or writing a whole object.
    static let part = 4 << 20
    /// The exit status of `rados` for every failure.
    static let status: Int32 = 1

    /// Commands on the objects of a pool of `cluster`.
    init(
        cluster: Cluster, pool: Name, namespace: Name = "", output: Output, write: @escaping @Sendable (String) -> Void
    ) {
        self.cluster = cluster
        self.namespace = namespace
        poolName = pool
        self.output = output
        self.write = write
    }

    /// Passes the names of the objects in the pool or namespace to `take`, in batches and in storage order. With `all`,
    /// lists every namespace of the pool.
    func list(all: Bool, _ take: ([ObjectEntry]) -> Void) async throws(CommandError) {
        let pool = try await openPool()
        do throws(RADOSError) {
            var next: ListingPosition? = ListingPosition(0)
            while let position = next {
                let part = try await pool.list(from: position, prefix: .empty)
                take(part.names.compactMap { ObjectEntry($0, of: all ? nil : namespace) })
                next = part.next
            }
        } catch {
            throw CommandError(errno: Self.status, "error listing pool '\(poolName)': \(Self.text(error))")
        }
    }

    /// All entries of an object's omap, in order.
    func readOmapEntries(_ doing: String, _ object: String) async throws(CommandError) -> [KeyValue] {
        try await run(doing, object) { pool, name in try await pool.allOmapEntries(of: name) }
    }

    /// Shows JSON with the fields in the same order as Ceph's `rados`.
    func show(_ value: some JSONPart) {
        output.show(text: output.asStructured.text(CephReport(value), as: XMLNames("report")))
    }

    /// Opens the pool.
    func openPool() async throws(CommandError) -> RADOSPool {
        let pool: RADOSPool
        do { pool = try await cluster.pool(named: poolName, namespace: namespace) } catch {
            throw CommandError(
                errno: Self.status,
                "error opening pool \(poolName): (\(error.errno)) \(String(cString: strerror(error.errno)))")
        }
        guard pool.id == poolID ?? pool.id else {
            throw CommandError(errno: Self.status, "another pool has got the name '\(poolName)' meanwhile")
        }
        return pool
    }

    /// Runs `body` with an object. An error names the action and the object.
    @discardableResult
    func run<Value>(
        _ doing: String, _ object: String, _ part: (any CustomStringConvertible)? = nil,
        _ body: (RADOSPool, ObjectName) async throws -> Value
    ) async throws(CommandError) -> Value {
        guard !object.isEmpty, object.utf8.count <= ObjectName.limit else {
            throw CommandError(
                errno: EINVAL, "'\(object.prefix(80))' is not a name of an object: give 1 to \(ObjectName.limit) bytes")
        }
        let pool = try await openPool()
        do {
            return try await body(pool, ObjectName(object))
        } catch let error as RADOSError {
            throw CommandError(
                errno: Self.status,
                "error \(doing) \(poolName)/\(object)\(part.map { "/\($0)" } ?? ""): \(Self.text(error))")
        } catch {
            throw CommandError(error)
        }
    }

    /// The error for this errno, which names the action and the object.
    func failure(_ doing: String, _ object: String, _ part: (any CustomStringConvertible)? = nil, errno: Int32)
        -> CommandError
    {
        CommandError(
            errno: Self.status,
            "error \(doing) \(poolName)/\(object)\(part.map { "/\($0)" } ?? ""): (\(errno)) "
                + String(cString: strerror(errno)))
    }

    private static func text(_ error: RADOSError) -> String { "(\(error.errno)) \(error.description)" }

    /// Decodes a reply that is a list.
    static func decode<Element>(
        _ output: Bytes?, _ limit: Int, _ element: (inout ByteReader) throws(WireError) -> Element
    ) throws(WireError) -> [Element] {
        var reader = ByteReader(output ?? .empty)
        return try reader.readArray(atMost: limit, element)
    }
}
