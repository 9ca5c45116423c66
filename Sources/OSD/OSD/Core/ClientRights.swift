import Authentication
import CephClasses
import ClusterMap
import ImageFormat
import Protocol
import Storage
import Wire

/// What authenticated peers may do at this OSD. A peer admitted without authentication has no entry, and may do
/// everything.
///
/// The rights of a session in a pool are computed at its first request to that pool after a map change, and then
/// cached.
struct ClientRights {
    private final class Client {
        let peer: AuthenticatedPeer
        /// The cached rights by pool. Cleared when the map changes.
        var known: [PoolID: PoolRights] = [:]
        /// The instance ID of the client's last request, if the client owns that instance.
        var instance: UInt64 = 0

        init(_ peer: AuthenticatedPeer) { self.peer = peer }
    }

    private var clients: [SessionID: Client] = [:]
    private var instances = KnownInstances()

    /// True if no client is authenticated. Every request checks this first.
    var isEmpty: Bool { clients.isEmpty }

    mutating func opened(_ session: SessionID, by peer: AuthenticatedPeer) { clients[session] = Client(peer) }

    mutating func closed(_ session: SessionID) { clients[session] = nil }

    /// Clears the cached rights, because pools may have been renamed.
    func mapChanged() { for client in clients.values { client.known = [:] } }

    /// The reason for refusing a request; nil if it is allowed.
    mutating func denial(to request: OperationRequest, on session: SessionID, in map: OSDMap?) -> String? {
        guard let client = clients[session] else { return nil }
        if client.instance != request.id.client {
            guard instances.bindInstance(request.id.client, to: client.peer.entity) else {
                return "\(client.peer.entity) uses the instance id of another client"
            }
            client.instance = request.id.client
        }
        // The PG refuses an object of another pool.
        let id = request.group.pool
        let rights: PoolRights
        if let known = client.known[id] {
            rights = known
        } else {
            // The missing pool is reported later.
            guard let pool = map?.pools[id] else { return nil }
            guard !pool.isKept else { return "pool \(id) was deleted" }
            rights = client.peer.capabilities.rights(in: pool.name, for: pool.application)
            client.known[id] = rights
        }
        let needed = request.neededRights
        if rights.poolWide.isSuperset(of: needed) { return nil }
        let isEverywhere = request.dialect?.spansNamespaces == true
        let missing =
            isEverywhere ? needed.subtracting(rights.poolWide) : rights.missing(needed, on: request.rightsName)
        guard !missing.isEmpty else { return nil }
        return "\(client.peer.entity) lacks osd 'allow \(missing) pool=\(map?.pools[id]?.name ?? "")'"
    }
}

/// Records which entity owns each client instance. Requests are identified by instance ID. With another entity's ID, a
/// client could make that entity's writes look like duplicates. So the first entity to use an ID owns it. Other
/// entities cannot learn the ID before its first use.
private struct KnownInstances {
    /// An entity's instances in order of first use. Once the ring is full, the oldest is at `oldest`.
    private struct Ring {
        var instances: [UInt64] = []
        var oldest = 0
    }

    private var owners: [UInt64: String] = [:]
    /// One ring per entity, so that no entity can evict the instances of others.
    private var rings: [String: Ring] = [:]

    mutating func bindInstance(_ run: UInt64, to entity: String) -> Bool {
        if let owner = owners[run] { return owner == entity }
        owners[run] = entity
        var ring = rings.removeValue(forKey: entity) ?? Ring()
        if ring.instances.count < OSDLimits.maxInstancesPerEntity {
            ring.instances.append(run)
        } else {
            owners[ring.instances[ring.oldest]] = nil
            ring.instances[ring.oldest] = run
            ring.oldest = (ring.oldest + 1) % ring.instances.count
        }
        rings[entity] = ring
        return true
    }
}

extension OperationRequest {
    /// The rights that a client needs for this request.
    fileprivate var neededRights: OSDRights {
        var rights: OSDRights = []
        for (index, step) in steps.enumerated() {
            switch step {
            case .administer: rights.insert(.administer)
            case .call(let call): rights.formUnion(CephClasses.rights(for: call))
            // A reader of an image watches its header, and registers itself there.
            case .watch, .unwatch: rights.insert(.read)
            case .setOmap(let entries):
                rights.insert(mayRegister(at: index) && entries.allSatisfy(isRegistration) ? .register : .write)
            case .removeOmap(let keys):
                rights.insert(mayRegister(at: index) && keys.allSatisfy(isRegistrationKey) ? .register : .write)
            // Such a notify makes the image's owner change the image, using the owner's key.
            case .notify(let payload, _):
                rights.insert(targetsImageHeader && ImageNotices.changesImage(payload) ? .write : .read)
            default: rights.insert(step.isWrite ? .write : .read)
            }
        }
        // A write with a snapshot context decides which version of the object the snapshots show.
        if !context.isNone, isWrite { rights.insert(.write) }
        return rights
    }

    /// The name that rights are checked against: the object's name, or for a listing the requested prefix.
    fileprivate var rightsName: [UInt8] {
        // The first step decides how a PG handles a request, whatever follows.
        guard case .listObjects(_, let prefix, _)? = steps.first else { return object.name.bytes }
        return prefix.array
    }

    private var targetsImageHeader: Bool {
        let name = object.name.bytes
        let start = name.firstIndex(of: ObjectName.namespaceSeparator).map { $0 + 1 } ?? 0
        return name[start...].starts(with: ImageNaming.headerPrefix.utf8)
    }

    /// Whether this step may register an opener or a clone: the client is native, the object is an image header, and an
    /// earlier step asserted that the header exists. Ceph clients use object classes instead.
    private func mayRegister(at step: Int) -> Bool {
        dialect == nil && targetsImageHeader && steps[..<step].contains(.assertExists)
    }

    /// True for a valid omap entry that registers the caller as an opener of the image, or registers a clone.
    private func isRegistration(_ entry: KeyValue) -> Bool {
        if entry.key == ImageNaming.openHandleKey(id.client) {
            return entry.value.count <= OperationLimits.sizeWhenFull
                && (try? OpenHandleRecord(decoding: entry.value))?.client == id.client
        }
        if entry.key == ImageNaming.childrenChanged { return entry.value.count == 8 }
        guard let child = try? ImageChild(decoding: entry.value) else { return false }
        return entry.key == ImageNaming.childKey(child) && entry.value == child.encoded
    }

    /// True for the omap key that registers the caller as an opener, or registers a clone.
    private func isRegistrationKey(_ key: Bytes) -> Bool {
        key == ImageNaming.openHandleKey(id.client) || key.array.starts(with: ImageNaming.children(of: nil).array)
    }
}
