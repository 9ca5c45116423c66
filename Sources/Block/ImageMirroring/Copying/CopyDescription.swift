import Protocol
import RADOS
import RBD
import Storage
import Wire

/// The properties that a site needs to create its copy of an image.
struct CopyDescription: Sendable {
    var globalID: UniqueID
    var term: UInt64
    var name: Name
    var size: ByteCount
    var layout: ImageLayout
    var hasExclusiveLock: Bool
    /// The name of the source's data pool. The copy uses the pool of that name, if its site has one.
    var dataPool: Name?
}

extension CopyDescription {
    init(of source: MirroredImage) async {
        let header = source.info.header
        self.init(
            globalID: source.mirror.globalID, term: source.mirror.term, name: source.info.name,
            size: source.snapshots.first?.size ?? header.size, layout: header.layout,
            hasExclusiveLock: header.hasExclusiveLock)
        if let id = header.dataPool { dataPool = try? await source.store.pool.neighbour(id, namespace: "").name }
    }
}

extension PoolMirror {
    /// A snapshot of this site that a new copy is cloned from.
    struct Parent {
        var image: Name
        var snapshot: Name
        var hasWholeObjects: Bool
    }

    /// Creates an empty copy, or a clone. Throws EEXIST if another image has its name.
    func createCopy(_ description: CopyDescription, of parent: Parent? = nil) async throws(RBDError) -> MirroredImage {
        let name = description.name
        var options = ImageOptions(layout: description.layout)
        options.isShared = !description.hasExclusiveLock
        options.clonesWholeObjects = parent?.hasWholeObjects
        if let pool = description.dataPool, (try? await store.pool.number(ofPool: pool)) != nil {
            options.dataPool = pool
        }
        var record = ImageMirror(globalID: description.globalID, role: .secondary, term: description.term)
        record.content = .equal(nil)
        func prepare(_ id: String) async throws(RBDError) {
            let features = (try await store.header(of: id, name)?.features ?? 0) | ImageFeature.mirrored
            let entries = [
                KeyValue(ImageNaming.mirror, record.encoded),
                KeyValue(ImageNaming.features, ImageNaming.number(features)),
            ]
            try await store.perform([.assertExists, .setOmap(entries: entries)], on: ImageNaming.header(id), name)
        }
        do throws(RBDError) {
            if let parent {
                _ = try await ImageClones(store).clone(
                    parent.snapshot, of: parent.image, to: name, in: store, options: options, prepare: prepare)
            } else {
                _ = try await ImageCreator(store).create(
                    name, size: description.size, options: options, parent: nil, prepare: prepare)
            }
        } catch {
            // An interrupted attempt may have created the copy.
            guard error.errno == Errno.exists else { throw error }
        }
        guard let copy = MirroredImage(try await store.info(name), in: store),
            copy.mirror.globalID == description.globalID
        else {
            throw RBDError(
                errno: Errno.exists,
                "another image is called '\(store.displayName(name))' here: rename or remove one of the two")
        }
        try await copy.requestReconciliation()
        return copy
    }
}
