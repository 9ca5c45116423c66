import CSIVolumes
import CSIWire
import GRPC
import Protocol
import RADOS
import RBD
import Storage
import Wire

/// One request to create a volume. The new header records the request, so that a repeated call recognises its image,
/// and never takes over another one of that name.
struct VolumeCreation: Sendable {
    static let annotation = "csi_request"

    private let request: CreateVolumeRequest
    private let parameters: VolumeParameters
    private let uses: [VolumeUse]
    private let index: VolumeIndex
    private let store: ImageStore

    private var name: Name { Name(request.name) }
    private var finder: VolumeFinder { VolumeFinder(index.cluster) }
    private var isShared: Bool { uses.contains(where: \.isShared) }
    var volumeContext: [String: String] { parameters.volumeContext }
    private var minimumBytes: UInt64 { uses.compactMap(\.fileSystem?.minimumBytes).max() ?? 0 }

    /// Checks the request, and changes nothing.
    init(_ request: CreateVolumeRequest, home: PoolSpec, index: VolumeIndex) async throws {
        (self.request, self.index) = (request, index)
        try ImageSpec.checkName(Name(request.name))
        uses = try request.capabilities.map(VolumeUse.init)
        parameters = try VolumeParameters(request.parameters, mutable: request.mutableParameters, home: home)
        store = try await parameters.store(of: index.cluster)
        guard !isShared || uses.allSatisfy({ $0.fileSystem == nil }) else {
            throw RPCError(.invalidArgument, "a volume with several writers has no file system: ask only for raw block")
        }
        if let reason = await store.pool.level.refusal(of: .attachments) {
            throw RPCError(.failedPrecondition, reason)
        }
    }

    /// Creates the image, unless an earlier call has.
    func run() async throws -> (store: ImageStore, info: ImageInfo) {
        if try await !exists() {
            do { try await RPCError.translating { try await create() } } catch let error as RPCError where error.isFinal
            {
                // Nobody repeats the call after this answer.
                try await VolumeImages(store).abandonCreation(of: name)
                try await cleanUpSource()
                if try await !exists() { throw error }
            }
        }
        let info = try await store.info(name)
        guard try await ImageMetadata(store).annotation(Self.annotation, ofID: info.id, name) == record,
            request.capacityRange.contains(info.header.size)
        else {
            throw RPCError(
                .alreadyExists,
                "image '\(store.displayName(name))' exists, but does not match this request: choose another name")
        }
        try await cleanUpSource()
        return (store, info)
    }

    private func exists() async throws -> Bool {
        do throws(RBDError) { _ = try await store.info(name) } catch {
            guard error.errno == Errno.noEntry else { throw error }
            return false
        }
        return true
    }

    private func create() async throws {
        if let problem = try await index.cluster.quotaProblem(ofPool: store.poolID) {
            throw RPCError(.resourceExhausted, problem)
        }
        if let pool = parameters.dataPool {
            // Without the right to write there, the volume could be neither used nor deleted. No image has this object.
            let data = try await index.cluster.store(ofPool: pool, namespace: store.namespace)
            try await data.removeObject(ObjectName(ImageNaming.dataMark), name)
        }
        try await index.addPlace(of: store)
        do { try await createImage() } catch let error as RBDError
            where [Errno.exists, Errno.noEntry].contains(error.errno)
        {
            // Another creator has interfered, or the source has just gone. The repeated call finds out which.
            throw RPCError(.aborted, error.description)
        }
    }

    private func createImage() async throws {
        let (volumes, range) = (VolumeImages(store), request.capacityRange)
        switch request.contentSource {
        case nil:
            try await volumes.create(definition(range.size(atLeast: minimumBytes, standard: VolumeLimits.defaultBytes)))
        case .snapshot(let text):
            guard let id = SnapshotID(text), let source = try await VolumeSnapshots(index: index).find(id) else {
                throw RPCError(.notFound, "snapshot '\(ImageSpec.displayName(text))' does not exist")
            }
            let size = try range.size(atLeast: max(minimumBytes, source.snapshot.size.rawValue))
            try await volumes.create(definition(size), from: source.snapshot, of: source.info, in: source.store)
        case .volume(let text):
            let source = try await finder.image(of: VolumeID(existing: text))
            let size = try range.size(atLeast: max(minimumBytes, source.info.header.size.rawValue))
            try await volumes.create(definition(size), from: source.info, in: source.store)
        }
    }

    /// Hides or removes the temporary snapshots that this call and its earlier attempts have taken.
    private func cleanUpSource() async throws {
        guard case .volume(let text) = request.contentSource, let id = VolumeID(text),
            let source = try await finder.locate(id), let info = source.info
        else { return }
        do throws(RBDError) { try await VolumeImages(source.store).removeStaleSnapshots(of: info) } catch {
            throw RPCError(.unavailable, error.description)
        }
    }

    private func definition(_ size: ByteCount) -> VolumeImages.Definition {
        var options = ImageOptions()
        (options.dataPool, options.isShared, options.clonesWholeObjects) = (parameters.dataPool, isShared, isShared)
        let entries = parameters.limits.headerEntries + [KeyValue(ImageMetadata.annotationKey(Self.annotation), record)]
        // A clone has the limits of its own class.
        let steps =
            [.removeOmap(keys: IOLimits.allKeys), .setOmap(entries: entries)] + VolumeClaim.steps(recording: claim)
        return VolumeImages.Definition(name: name, size: size, options: options, steps: steps)
    }

    private var claim: VolumeClaim? {
        var claim = VolumeClaim(request.parameters)
        claim?.volumeMode = uses.contains { $0.fileSystem != nil } ? "Filesystem" : "Block"
        claim?.accessModes = request.capabilities.map {
            switch $0.accessMode {
            case .singleNodeWriter, .singleNodeMultiWriter: "ReadWriteOnce"
            case .singleNodeSingleWriter: "ReadWriteOncePod"
            case .singleNodeReaderOnly, .multiNodeReaderOnly: "ReadOnlyMany"
            case .multiNodeSingleWriter, .multiNodeMultiWriter: "ReadWriteMany"
            }
        }
        return claim
    }

    /// True if this driver has created the image from a snapshot or another volume.
    static func isRestored(_ info: ImageInfo, in store: ImageStore) async throws(RBDError) -> Bool {
        let record = try await ImageMetadata(store).annotation(annotation, ofID: info.id, info.name)
        return record.map { String($0).contains("\nsource=") } ?? false
    }

    /// Everything that a repeated request must agree on, except for the size.
    private var record: Bytes {
        var lines = ["shared=\(isShared)", "dataPool=\(parameters.dataPool ?? "")"]
        switch request.contentSource {
        case nil: break
        case .snapshot(let id), .volume(let id): lines.append("source=\(id)")
        }
        lines += volumeContext.map { "\($0)=\($1)" }
        return Bytes((lines + parameters.limits.values.map { "\($0)=\($1)" }.sorted()).joined(separator: "\n"))
    }
}
