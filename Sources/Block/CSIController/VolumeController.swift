import CSIVolumes
import CSIWire
import GRPC
import Protocol
import RADOS
import RBD
import Wire

/// The controller service of CSI. All its state is in the cluster, and a repeated call completes an interrupted one.
package struct VolumeController: ControllerService {
    private let home: PoolSpec
    private let index: VolumeIndex
    private let locks = CallLocks()
    package let maintenance: VolumeMaintenance

    private var finder: VolumeFinder { VolumeFinder(index.cluster) }
    private var catalog: VolumeCatalog { VolumeCatalog(index: index) }

    /// `place` is the default for new volumes. Throws unless it exists.
    package init(cluster: any VolumeCluster, place: PoolSpec, log: @escaping @Sendable (String) -> Void) async throws {
        home = place
        do {
            index = VolumeIndex(
                cluster: cluster, home: try await VolumeParameters([:], home: place).store(of: cluster))
        } catch let error as RPCError { throw RBDError.invalid(error.message) }
        maintenance = VolumeMaintenance(index: index, log: log)
    }

    /// With published nodes, the attacher would list all volumes every minute, and undo an `rbd attachment rm`.
    package var capabilities: [ControllerCapability] {
        ControllerCapability.allCases.filter { $0 != .listVolumesPublishedNodes }
    }

    /// Does the background work until the task is cancelled. Throws once this client is blocklisted, which happens if
    /// it is cut off while it holds a lease. Only a new process can continue then.
    package func run() async throws {
        try await withThrowingDiscardingTaskGroup { tasks in
            tasks.addTask { await maintenance.run() }
            let client = try await index.home.pool.client()
            while (try? await Task.sleep(for: .seconds(1))) != nil {
                guard await index.home.pool.isBlocklisted(client) else { continue }
                throw RBDError(errno: Errno.blocklisted, "the controller was blocklisted: start it again")
            }
        }
    }

    /// Throws ABORTED while another call has the key.
    private func exclusively<Result: Sendable>(_ key: String, _ body: @escaping @Sendable () async throws -> Result)
        async throws -> Result
    {
        try await locks.with(key) { try await RPCError.translating(body) }
    }

    // MARK: Volumes

    package func createVolume(_ request: CreateVolumeRequest) async throws -> Volume {
        try await exclusively(request.name) {
            let creation = try await VolumeCreation(request, home: home, index: index)
            let (store, info) = try await creation.run()
            try await maintenance.limitDepth(of: info, in: store)
            return Volume(
                volumeID: "\(try await finder.id(of: info, in: store))",
                capacityBytes: Int64(info.header.size.rawValue), volumeContext: creation.volumeContext,
                contentSource: request.contentSource)
        }
    }

    package func deleteVolume(_ request: DeleteVolumeRequest) async throws {
        guard let id = VolumeID(request.volumeID) else { return }
        try await exclusively("\(id)") {
            guard let found = try await finder.locate(id) else { return }
            let store = found.store
            if let info = found.info, !found.isDeleted {
                if let attachment = info.header.attachments.all.first { throw VolumeAttacher.attached(id, attachment) }
                await maintenance.stopFlattening(info.id)
                try await index.addPlace(of: store)
                let time = try await ImageMetadata(store).trashTime(
                    ofRemoved: info.name, poolSettings: poolSettings(of: store))
                try await RPCError.translating(busy: .failedPrecondition) {
                    try await VolumeImages(store).beginDeletion(of: info, keptUntil: time)
                }
            }
            try await VolumeImages(store).finishDeletion(ofID: found.imageID)
        }
    }

    /// Empty for a key that is restricted to a namespace.
    private func poolSettings(of store: ImageStore) async throws -> [String: String] {
        do { return try await ImageMetadata(store.neighbour(store.poolID, "")).poolSettings() } catch let error
            as RBDError
        {
            guard [Errno.notPermitted, Errno.accessDenied].contains(error.errno) else { throw error }
            return [:]
        }
    }

    package func expandVolume(_ request: ControllerExpandVolumeRequest) async throws -> ControllerExpandVolumeResponse {
        _ = try request.capability.map(VolumeUse.init)
        // An expansion waits for a lost node, and must not delay its detachment.
        return try await exclusively("the size of \(request.volumeID)") {
            let (store, info) = try await finder.image(of: VolumeID(existing: request.volumeID))
            var size = info.header.size
            if size.rawValue < request.capacityRange.requiredBytes {
                size = try request.capacityRange.size(atLeast: size.rawValue)
                do throws(RBDError) {
                    try await ImageResize(of: info.name, in: store.pinned(to: info), to: size).run()
                } catch {
                    // Someone else has made the image even larger.
                    throw error.errno == Errno.invalid ? .contended(store.displayName(info.name)) : error
                }
            }
            // For raw block, the node waits until its device has the new size.
            return ControllerExpandVolumeResponse(capacityBytes: Int64(size.rawValue), needsNodeExpansion: true)
        }
    }

    package func modifyVolume(_ request: ControllerModifyVolumeRequest) async throws {
        try await exclusively(request.volumeID) {
            let limits = try IOLimits(request.mutableParameters)
            let (store, info) = try await finder.image(of: VolumeID(existing: request.volumeID))
            try await store.changeHeader(of: info, [.setOmap(entries: limits.headerEntries)])
            try await ImageClients(store).notifyHeaderChanged(of: info)
        }
    }

    // MARK: Attachments

    package func publishVolume(_ request: ControllerPublishVolumeRequest) async throws -> [String: String] {
        let attacher = try VolumeAttacher(request)
        let attachment = try await exclusively(attacher.key) { try await attacher.attach(in: index) }
        return [PublishContext.attachment: "\(attachment.number)"]
    }

    package func unpublishVolume(_ request: ControllerUnpublishVolumeRequest) async throws {
        guard let id = VolumeID(request.volumeID) else { return }
        try await exclusively("\(id)") {
            guard let found = try await finder.locate(id), let info = found.info else { return }
            for attachment in info.header.attachments.all where ["", attachment.holder.text].contains(request.nodeID) {
                // The node could write again if the image were restored later.
                guard !found.isDeleted else {
                    throw RPCError(
                        .failedPrecondition, "volume \(id) is attached, but in the trash: restore or remove it")
                }
                try await AttachmentRegistry(found.store.pinned(to: info)).removeAttachment(
                    attachment.number, of: info.name)
            }
        }
    }

    /// Records the claim to which a volume is bound. A mirror's copy gets it from its primary.
    package func record(_ claim: VolumeClaim, of id: VolumeID) async throws {
        let (store, info) = try await finder.image(of: id)
        guard try await VolumeClaim(of: info, in: store) != claim, (try? store.require(.write, on: info)) != nil else {
            return
        }
        try await store.changeHeader(of: info, VolumeClaim.steps(recording: claim))
    }

    // MARK: Snapshots

    package func createSnapshot(_ request: CreateSnapshotRequest) async throws -> VolumeSnapshot {
        if let key = request.parameters.keys.filter({ !VolumeUse.isInformational($0) }).min() {
            throw RPCError(.invalidArgument, "snapshots have no parameters: remove '\(ImageSpec.displayName(key))'")
        }
        let id = SnapshotID(volume: try VolumeID(existing: request.sourceVolumeID), requestedName: request.name)
        // The volume stays free: a snapshot waits for a lost node, and must not delay its detachment.
        return try await exclusively(id.nameDigest) { try await VolumeSnapshots(index: index).create(id) }
    }

    package func deleteSnapshot(_ request: DeleteSnapshotRequest) async throws {
        guard let id = SnapshotID(request.snapshotID) else { return }
        try await exclusively(id.nameDigest) { try await VolumeSnapshots(index: index).delete(id) }
    }

    // MARK: Queries

    package func validateCapabilities(_ request: ValidateVolumeCapabilitiesRequest) async throws -> String? {
        try await RPCError.translating {
            let (store, info) = try await finder.image(of: VolumeID(existing: request.volumeID))
            let place = try PoolSpec(parsing: store.pool.name.text)
            let (uses, wanted): ([VolumeUse], VolumeParameters)
            do {
                try VolumeUse.checkContext(request.volumeContext)
                uses = try request.capabilities.map(VolumeUse.init)
                wanted = try VolumeParameters(request.parameters, mutable: request.mutableParameters, home: place)
            } catch { return (error as? RPCError)?.message ?? "\(error)" }
            let (pools, settings) = (
                try await index.cluster.poolNames(), try await ImageMetadata(store).settings(of: info)
            )
            guard wanted.place == place, [nil, pools[info.header.dataPool ?? store.poolID]].contains(wanted.dataPool),
                wanted.limits.values.allSatisfy({ settings[$0].flatMap(ImageSetting.number) == UInt64($1) })
            else { return "image '\(store.displayName(info.name))' has other parameters" }
            return uses.compactMap { VolumeAttacher.refusal(of: $0, by: info) }.first
        }
    }

    package func getVolume(_ request: ControllerGetVolumeRequest) async throws -> VolumeEntry {
        let id = try VolumeID(existing: request.volumeID)
        return try await RPCError.translating {
            let (store, info) = try await finder.image(of: id)
            return try await catalog.entry(id, info.header, in: store)
        }
    }

    package func listVolumes(_ request: ListVolumesRequest) async throws -> ListPage<VolumeEntry> {
        try await RPCError.translating { try await catalog.volumes(request) }
    }

    package func listSnapshots(_ request: ListSnapshotsRequest) async throws -> ListPage<VolumeSnapshot> {
        try await RPCError.translating { try await catalog.snapshots(request) }
    }

    package func getCapacity(_ request: GetCapacityRequest) async throws -> GetCapacityResponse {
        try await RPCError.translating {
            let parameters = try VolumeParameters(request.parameters, home: home)
            _ = try await parameters.store(of: index.cluster)
            guard (try? request.capabilities.map(VolumeUse.init)) != nil else {
                return GetCapacityResponse(availableBytes: 0)
            }
            let bytes = try await index.cluster.availableBytes(inPool: parameters.dataPool ?? parameters.place.pool)
            return GetCapacityResponse(availableBytes: Int64(clamping: bytes))
        }
    }
}
