import Wire

/// What an entity may do at each service, in the form that administrators write: `allow r`, `profile rbd pool=vms`.
public struct Capabilities: Hashable, Sendable {
    /// The caps string for each service. A service without one allows nothing.
    public let texts: [Service: String]
    /// The grants that apply at monitors.
    private let monitor: [MonitorGrant]
    /// The grants that apply at OSDs.
    private let osd: [OSDGrant]

    /// The maximum size in bytes of a service's caps string.
    public static let textLimit = 4096

    /// An invalid caps string allows nothing; `check` reports why.
    public init(_ texts: [Service: String]) {
        self.texts = texts
        monitor = texts[.monitor].flatMap { try? CapabilityParser.parseMonitorGrants($0) } ?? []
        osd = texts[.osd].flatMap { try? CapabilityParser.parseOSDGrants($0) } ?? []
    }

    /// The capabilities of a keyring entry. Caps for services that Nacre does not have are ignored.
    public init(words: [String: String]) {
        self.init(
            Dictionary(
                uniqueKeysWithValues: Service.allCases.compactMap { service in
                    words[service.keyringName].map { (service, $0) }
                }))
    }

    /// All rights at all services.
    public static let everything = Capabilities([.monitor: "allow *", .osd: "allow *"])

    /// Validates the text of a capability. Throws an error that quotes the invalid word or the unknown service.
    public static func check(_ text: String, for word: String) throws(AuthenticationError) {
        guard text.utf8.count <= textLimit else {
            throw AuthenticationError("the \(word) capability has \(text.utf8.count) bytes, the limit is \(textLimit)")
        }
        // Keyrings have one line for each capability, and monitors store keyrings.
        guard !text.contains(where: \.isNewline) else {
            throw AuthenticationError("the \(word) capability has several lines: write it on one line")
        }
        switch word {
        case Service.monitor.keyringName: _ = try CapabilityParser.parseMonitorGrants(text)
        case Service.osd.keyringName: _ = try CapabilityParser.parseOSDGrants(text)
        // Keyrings of Ceph may have any caps for these services. Those that Nacre does not understand allow nothing.
        case "mgr", "mds": break
        default: throw AuthenticationError("unknown cap type '\(word.prefix(80))'")
        }
    }

    // MARK: Monitors

    /// Whether these monitor rights are granted for every command.
    public func allowsMonitor(_ rights: MonitorRights) -> Bool {
        monitor.reduce(into: MonitorRights()) { $0.formUnion($1.rights) }.isSuperset(of: rights)
    }

    /// Whether a command that needs these rights is allowed.
    public func allowsCommand(_ words: String, _ arguments: [String: String], needing rights: MonitorRights) -> Bool {
        allowsMonitor(rights) || monitor.contains { $0.matchesCommand(words, arguments) }
    }

    /// Whether the monitors show this file system to the client.
    package func isVisible(fileSystem name: Name) -> Bool {
        monitor.contains { $0.rights.contains(.read) && ($0.fileSystem ?? name) == name }
    }

    /// True if any grant is restricted to file systems. Releases below `FormatLevel` 10 cannot parse such a grant.
    package var namesFileSystems: Bool { monitor.contains { $0.fileSystem != nil } || osd.contains { $0.tag != nil } }

    // MARK: OSDs

    /// The rights on the objects of a pool with this application. Compute them once and cache them.
    public func rights(in pool: Name, for application: String = "") -> PoolRights {
        PoolRights(osd.filter { $0.covers(pool: pool, application: application) })
    }
}

extension Service {
    /// The service's name in keyrings.
    public var keyringName: String {
        switch self {
        case .monitor: "mon"
        case .osd: "osd"
        }
    }
}

/// Rights at monitors.
public struct MonitorRights: OptionSet, Hashable, Sendable {
    public let rawValue: UInt8
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// Allows reading the state of the cluster.
    public static let read = MonitorRights(rawValue: 1)
    /// Allows changing the state of the cluster.
    public static let write = MonitorRights(rawValue: 2)
    /// Allows reading keys and, with `write`, changing them.
    public static let execute = MonitorRights(rawValue: 4)
    /// Allows acting as the OSD that the entity names, and fetching the service keys for tickets.
    public static let serve = MonitorRights(rawValue: 8)
    /// Everything.
    public static let all = MonitorRights(rawValue: 15)
}

/// Rights at OSDs.
public struct OSDRights: OptionSet, Hashable, Sendable, CustomStringConvertible {
    public let rawValue: UInt8
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// Allows reading objects, watching them, and notifying their watchers.
    public static let read = OSDRights(rawValue: 1)
    /// Allows changing objects.
    public static let write = OSDRights(rawValue: 2)
    /// Allows calling read-only methods of object classes.
    public static let classRead = OSDRights(rawValue: 4)
    /// Together with `write`, allows calling methods that change objects.
    public static let classWrite = OSDRights(rawValue: 8)
    /// Allows recording in an image's header that the client has opened or cloned the image.
    public static let register = OSDRights(rawValue: 16)
    /// Allows sending commands to placement groups, and acting as an OSD.
    public static let administer = OSDRights(rawValue: 32)
    /// Everything.
    public static let all = OSDRights(rawValue: 63)

    /// These rights as written in a caps string.
    public var description: String {
        let words: [(OSDRights, String)] = [
            (.read, "r"), (.write, "w"), (.classRead, "class-read"), (.classWrite, "class-write"), (.register, "w"),
            (.administer, "*"),
        ]
        // `w` stands for both `write` and `register`, so it is shown once.
        let visible = contains(.write) ? subtracting(.register) : self
        return words.filter { visible.contains($0.0) }.map(\.1).joined(separator: " ")
    }
}

/// What is allowed with the objects of one pool.
public struct PoolRights: Hashable, Sendable {
    /// The rights for every object.
    public let poolWide: OSDRights
    /// The grants that apply only to some objects.
    private let grants: [OSDGrant]

    init(_ grants: [OSDGrant]) {
        poolWide = grants.filter(\.isForWholePool).reduce(into: []) { $0.formUnion($1.rights) }
        self.grants = grants.filter { !$0.isForWholePool }
    }

    /// The grants that allow writes to only some objects. Excludes the grant that lets a mirror's peer site write its
    /// reports.
    private var writeGrants: [OSDGrant] { grants.filter { $0.rights.contains(.write) && $0.allowsSnapshots } }

    package var mayReadAnyObject: Bool { poolWide.contains(.read) || grants.contains { $0.rights.contains(.read) } }

    /// Whether the client may change any object at all.
    public var mayWriteAnyObject: Bool { poolWide.contains(.write) || !writeGrants.isEmpty }

    /// Whether the client may change any object in this namespace.
    public func mayWrite(somewhereIn namespace: Name) -> Bool {
        poolWide.contains(.write)
            || writeGrants.contains { $0.covers(namespace: Array(namespace.utf8)[...]) }
    }

    /// Which of `rights` the client lacks on an object; empty if access is allowed. `object` is the name in storage,
    /// including the namespace.
    public func missing(_ rights: OSDRights, on object: [UInt8]) -> OSDRights {
        let left = rights.subtracting(poolWide)
        if left.isEmpty || grants.isEmpty { return left }
        let separator = object.firstIndex(of: ObjectName.namespaceSeparator)
        let namespace = object[..<(separator ?? 0)]
        let name = object[(separator.map { $0 + 1 } ?? 0)...]
        return grants.reduce(left) { $1.covers(namespace, name) ? $0.subtracting($1.rights) : $0 }
    }
}
