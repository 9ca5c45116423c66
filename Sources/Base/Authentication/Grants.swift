import Wire

/// One grant of an OSD capability.
struct OSDGrant: Hashable, Sendable {
    var rights: OSDRights
    /// Nil for all pools.
    var pool: Name?
    /// Nil for all namespaces.
    var namespace: Name?
    /// The prefix of the objects' names.
    var prefix: Name = ""
    /// True if the grant comes from an RBD profile.
    var isRBDProfile = false
    /// False if the right to write does not include taking and removing snapshots, which affects the whole pool.
    var allowsSnapshots = true
    /// Limits the grant to pools of file systems.
    var tag: FileSystemTag?

    /// Whether the grant can apply to objects of a pool. An RBD profile without a pool does not cover S3 pools or file
    /// system pools, because these hold other users' secrets and files. A grant for `s3.data` also covers any
    /// additional S3 data pools.
    func covers(pool name: Name, application: String) -> Bool {
        let ofFiles = FileSystemPool(name, application: application)
        if let tag { return ofFiles.map(tag.covers) ?? false }
        guard let pool else { return !isRBDProfile || application != "s3" && ofFiles == nil }
        return pool == name || application == "s3" && pool == "s3.data" && name != "s3.index"
    }

    var isForWholePool: Bool { namespace == nil && prefix.isEmpty }

    /// Whether the grant applies to an object.
    func covers(_ space: ArraySlice<UInt8>, _ object: ArraySlice<UInt8>) -> Bool {
        object.starts(with: prefix.utf8) && covers(namespace: space)
    }

    /// Whether the grant can apply to objects of a namespace. If the grant's namespace ends with `*`, the text before
    /// the `*` is matched as a prefix.
    func covers(namespace space: ArraySlice<UInt8>) -> Bool {
        guard let namespace else { return true }
        if namespace.utf8.last == UInt8(ascii: "*") { return space.starts(with: namespace.utf8.dropLast()) }
        return space.elementsEqual(namespace.utf8)
    }

    /// The grants of a profile in a pool and a namespace; nil when the profile is unknown.
    static func grantsOfProfile(_ name: String, _ pool: Name?, _ namespace: Name?) -> [OSDGrant]? {
        let isRBDProfile = name.hasPrefix("rbd")
        func all(_ rights: OSDRights) -> OSDGrant {
            OSDGrant(rights: rights, pool: pool, namespace: namespace, isRBDProfile: isRBDProfile)
        }
        switch name {
        case "read-only": return [all(.read)]
        case "read-write": return [all([.read, .write, .register])]
        case "rbd":
            // Clients read the pool's own settings and namespaces, whichever namespace an image is in.
            let shared = ["rbd_info", "rbd_namespace"].map {
                OSDGrant(rights: [.read, .classRead], pool: pool, namespace: "", prefix: $0, isRBDProfile: true)
            }
            // Ceph's clients ask all pools for clones before they unprotect a snapshot.
            let children = OSDGrant(rights: .classRead, prefix: "rbd_children")
            return [all([.read, .write, .classRead, .classWrite, .register]), children] + shared
        case "rbd-read-only": return [all([.read, .classRead, .register])]
        // The other site of a mirror reads images, and writes only its own reports.
        case "rbd-mirror-peer":
            var reports = all(.write)
            (reports.prefix, reports.allowsSnapshots) = ("nacre_mirror.", false)
            return [all([.read, .classRead]), reports]
        // These profiles matter only to monitors.
        case "osd", "mon", "mds", "backup", "rbd-mirror": return []
        default: return unsupportedProfiles.contains(name) ? [] : nil
        }
    }

    /// Ceph's profiles for features that Nacre does not have. Keyrings may contain them, but they allow nothing.
    static let unsupportedProfiles: Set<String> = [
        "crash", "mgr", "fs-client", "cephfs-mirror", "bootstrap-mds",
        "bootstrap-mgr", "bootstrap-rgw", "bootstrap-rbd", "bootstrap-rbd-mirror",
    ]
}

/// `tag cephfs data=NAME` or `tag cephfs metadata=NAME`. Nil stands for `*`.
struct FileSystemTag: Hashable, Sendable {
    var role: FileSystemPool.Role?
    var fileSystem: Name?

    func covers(_ pool: FileSystemPool) -> Bool {
        (role ?? pool.role) == pool.role && (fileSystem ?? pool.fileSystem) == pool.fileSystem
    }
}

/// One grant of a monitor capability.
struct MonitorGrant: Hashable, Sendable {
    var rights: MonitorRights = []
    /// The only file system that the grant lets a client find; nil for all.
    var fileSystem: Name?
    /// A command that is allowed without these rights, with the arguments that it must have.
    var command: String?
    var arguments: [String: String] = [:]
    /// Allows all commands that begin with this word.
    var group: String?
    /// True if the address in the command must include a nonce.
    var needsNonce = false

    func matchesCommand(_ words: String, _ given: [String: String]) -> Bool {
        if let group { return words.hasPrefix(group + " ") }
        if needsNonce, Self.isBareAddress(given["client"] ?? "") { return false }
        return ([(words, given)] + Self.cephAliases(words, given)).contains { syntax in
            command == syntax.0 && arguments.allSatisfy { syntax.1[$0.key] == $0.value }
        }
    }

    private static func isBareAddress(_ text: String) -> Bool {
        !text.hasPrefix("client.") && !text.contains("/") && text.contains { $0 == "." || $0 == ":" }
    }

    /// Ceph adds and removes blocklist entries with a single command, which has two names.
    private static func cephAliases(_ words: String, _ given: [String: String]) -> [(String, [String: String])] {
        let parts = words.split(separator: " ").map(String.init)
        guard parts.starts(with: ["osd", "blocklist"]), let action = parts.last, action == "add" || action == "rm"
        else {
            return []
        }
        var values: [String: String] = [:]
        if parts.contains("range") {
            (values["range"], values["addr"]) = ("range", given["range"])
        } else {
            values["addr"] = given["addr"] ?? given["client"]
        }
        return ["blocklist", "blacklist"].map { name in ("osd \(name)", values.merging(["\(name)op": action]) { $1 }) }
    }

    /// The grants of a profile; nil when the profile is unknown. Clients that may write to a pool can always allocate
    /// snapshot IDs in it, so no grant is needed for that.
    static func grantsOfProfile(_ name: String) -> [MonitorGrant]? {
        let read = MonitorGrant(rights: .read)
        switch name {
        case "mon": return [MonitorGrant(rights: .all)]
        case "osd": return [MonitorGrant(rights: [.read, .serve])]
        case "bootstrap-osd": return [MonitorGrant(command: "osd new")]
        case "rbd", "simple-rados-client-with-blocklist":
            return [
                read, MonitorGrant(command: "osd blocklist add", needsNonce: true),
                MonitorGrant(command: "osd blocklist range add"),
            ]
        case "backup":
            return grantsOfProfile("rbd").map {
                $0 + [MonitorGrant(group: "backup service"), MonitorGrant(command: "service report")]
            }
        case "mds":
            return [
                read, MonitorGrant(command: "mds beacon"), MonitorGrant(command: "mds call"),
                MonitorGrant(command: "osd blocklist add", needsNonce: true),
            ]
        case "rbd-mirror":
            let commands = ["mirror link", "mirror fence", "mirror resume", "service report"]
            return grantsOfProfile("rbd").map { $0 + commands.map { MonitorGrant(command: $0) } }
        case "rbd-read-only", "rbd-mirror-peer", "simple-rados-client", "read-only": return [read]
        case "read-write": return [MonitorGrant(rights: [.read, .write])]
        case "role-definer": return [read, MonitorGrant(group: "auth")]
        default: return OSDGrant.unsupportedProfiles.contains(name) ? [] : nil
        }
    }
}
