import Glibc
import RBD
import Wire

/// A connection to the Ceph cluster from which images move. Its methods block.
package final class CephCluster: @unchecked Sendable {
    typealias Handle = CephLibrary.Handle
    typealias Text = CephLibrary.Text
    typealias Out = CephLibrary.Out

    let library: CephLibrary
    private let handle: Handle
    package private(set) var id = ""
    /// The client id with which this process appears among the watchers.
    private(set) var instance: UInt64 = 0

    private static let settings = [
        "client_mount_timeout": "30", "rados_mon_op_timeout": "300", "rados_osd_op_timeout": "300",
        "rbd_cache": "false", "rbd_clone_copy_on_read": "false", "admin_socket": "", "log_file": "", "pid_file": "",
        "log_to_stderr": "false", "err_to_stderr": "false",
    ]

    package static func connect(configuration: String, user: String, keyring: String?) async throws -> CephCluster {
        try await CephLibrary.onOwnThread { try CephCluster(configuration, user, keyring) }
    }

    private init(_ configuration: String, _ user: String, _ keyring: String?) throws {
        library = try CephLibrary()
        var created: Handle?
        let create = library.function("rados_create2", (@convention(c) (Out, Text, Text, UInt64) -> Int32).self)
        try CephLibrary.check(create(&created, "ceph", "client.\(user)", 0), "cannot start its client")
        guard let created else { preconditionFailure("librados has no client") }
        handle = created
        let read = library.function("rados_conf_read_file", (@convention(c) (Handle, Text) -> Int32).self)
        let set = library.function("rados_conf_set", (@convention(c) (Handle, Text, Text) -> Int32).self)
        try CephLibrary.check(read(handle, configuration), "cannot read \(configuration)")
        for (name, value) in Self.settings { _ = set(handle, name, value) }
        if let keyring { _ = set(handle, "keyring", keyring) }
        try CephLibrary.check(
            library.function("rados_connect", (@convention(c) (Handle) -> Int32).self)(handle),
            "cannot connect as client.\(user); check --ceph-conf, --ceph-id and --ceph-keyring")
        let fsid = library.function("rados_cluster_fsid", (@convention(c) (Handle, Out, Int) -> Int32).self)
        id = CephLibrary.texts(in: try CephLibrary.words("cannot read its id") { fsid(handle, $0, $1) }, bytes: 64)[0]
        instance = library.function("rados_get_instance_id", (@convention(c) (Handle) -> UInt64).self)(handle)
    }

    deinit { library.release("rados_shutdown", handle) }

    func pool(_ place: PoolSpec) async throws -> CephPool {
        try await CephLibrary.onOwnThread { [self] in
            var context: Handle?
            let create = library.function("rados_ioctx_create", (@convention(c) (Handle, Text, Out) -> Int32).self)
            try CephLibrary.check(create(handle, place.pool.text, &context), "cannot open pool '\(place.pool)'")
            guard let context else { preconditionFailure("librados has no pool") }
            library.function("rados_ioctx_set_namespace", (@convention(c) (Handle, Text) -> Void).self)(
                context, place.namespace.text)
            return CephPool(place, handle: context, in: self)
        }
    }

    func name(ofPool id: Int64) throws(RBDError) -> Name {
        let lookUp = library.function(
            "rados_pool_reverse_lookup", (@convention(c) (Handle, Int64, Out, Int) -> Int32).self)
        let words = try CephLibrary.words("cannot find pool \(id)") { lookUp(handle, id, $0, $1) }
        return Name(CephLibrary.texts(in: words, bytes: words.count * 8)[0])
    }
}

/// A pool or a namespace of Ceph.
final class CephPool: @unchecked Sendable {
    typealias Handle = CephLibrary.Handle
    typealias Out = CephLibrary.Out

    let place: PoolSpec
    let handle: Handle
    let cluster: CephCluster
    private var library: CephLibrary { cluster.library }

    init(_ place: PoolSpec, handle: Handle, in cluster: CephCluster) {
        (self.place, self.handle, self.cluster) = (place, handle, cluster)
    }

    deinit { library.release("rados_ioctx_destroy", handle) }

    /// The names of the images, by id. Those of format 1 have no id, and are an error.
    func images() async throws -> [String: Name] {
        try await CephLibrary.onOwnThread { [self] in
            var count = 0
            let list = library.function("rbd_list2", (@convention(c) (Handle, Out, Out) -> Int32).self)
            var words = try CephLibrary.words("cannot list '\(place)'") { buffer, bytes in
                count = bytes / 16
                return list(handle, buffer, &count)
            }
            let found = (0..<count).map {
                (CephLibrary.text(at: words[2 * $0]), CephLibrary.text(at: words[2 * $0 + 1]))
            }
            library.function("rbd_image_spec_list_cleanup", (@convention(c) (Out, Int) -> Void).self)(&words, count)
            if let old = found.first(where: \.0.isEmpty) {
                throw RBDError.invalid("Ceph's image '\(place)/\(old.1)' has format 1: convert it with 'rbd migration'")
            }
            return Dictionary(found.map { ($0, Name($1)) }) { $1 }
        }
    }

    func namespaces() async throws -> [Name] {
        try await CephLibrary.onOwnThread { [self] in
            var size = 0
            let list = library.function("rbd_namespace_list", (@convention(c) (Handle, Out, Out) -> Int32).self)
            let words = try CephLibrary.words("cannot list the namespaces of '\(place)'") { buffer, bytes in
                size = bytes
                return list(handle, buffer, &size)
            }
            return CephLibrary.texts(in: words, bytes: size).filter { !$0.isEmpty }.map { Name($0) }
        }
    }

    func rename(_ name: Name, to other: Name) async throws {
        try await CephLibrary.onOwnThread { [self] in
            let rename = library.function(
                "rbd_rename", (@convention(c) (Handle, CephLibrary.Text, CephLibrary.Text) -> Int32).self)
            try CephLibrary.check(
                rename(handle, name.text, other.text), "cannot rename '\(place)/\(name)' to '\(other)'")
        }
    }
}
