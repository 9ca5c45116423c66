import Protocol
import RADOS
import Wire

/// Reads the data that a clone inherits from its ancestors. Used by commands.
package struct LayerReader: Sendable {
    private let layers: [(pool: any ObjectPool, layer: ImageLayer)]

    init(_ layers: [(pool: any ObjectPool, layer: ImageLayer)]) { self.layers = layers }

    /// Reads a range of the image from layer `index` downwards. The gaps between the returned pieces are zeros.
    package func read(_ range: Range<UInt64>, from index: Int = 0) async throws(RADOSError) -> [(
        offset: UInt64, data: Bytes
    )] {
        guard index < layers.count else { return [] }
        let (pool, layer) = layers[index]
        var pieces: [(offset: UInt64, data: Bytes)] = []
        for part in layer.layout.contiguousRanges(of: range) {
            let (object, offset) = layer.layout.locate(of: part.lowerBound)
            let span = offset..<offset + UInt64(part.count)
            let (own, data) = try await queryObject(layer, object, span, in: pool)
            for run in own.segments(in: span) {
                let start = part.lowerBound + (run.range.lowerBound - offset)
                let there = start..<start + UInt64(run.range.count)
                if run.isOwn {
                    let from = min(Int(run.range.lowerBound - span.lowerBound), data.count)
                    let to = min(Int(run.range.upperBound - span.lowerBound), data.count)
                    if from < to { pieces.append((there.lowerBound, data[from..<to])) }
                } else if there.lowerBound < layer.overlap {
                    pieces += try await read(
                        there.lowerBound..<min(there.upperBound, layer.overlap), from: index + 1)
                }
            }
        }
        return pieces
    }

    /// Reads the blocks that an object owns, and the data in a range of it.
    private func queryObject(
        _ layer: ImageLayer, _ object: UInt64, _ span: Range<UInt64>, in pool: any ObjectPool
    ) async throws(RADOSError) -> (OwnBlocks, Bytes) {
        let read = ObjectOperation.read(offset: span.lowerBound, length: UInt32(span.count))
        do {
            let outputs = try await pool.perform(
                layer.overlap > 0 ? [BlockOwnership.get, read] : [read],
                on: ImageNaming.dataObject(prefix: layer.prefix, number: object), in: SnapshotScope(snap: layer.snap))
            let own = layer.overlap > 0 ? try BlockOwnership.decode(outputs.first ?? .empty) : .whole
            return (own, outputs.last ?? .empty)
        } catch let error as RADOSError {
            guard error.isAnswer, error.errno == Errno.noEntry else { throw error }
            return (.none, .empty)
        } catch {
            throw RADOSError(errno: Errno.inputOutput, "the list of an object's own blocks cannot be read: \(error)")
        }
    }
}

extension ImageStore {
    /// The images in another pool or namespace of the same cluster.
    package func neighbour(_ id: PoolID, _ namespace: Name) async throws(RADOSError) -> ImageStore {
        with(try await pool.neighbour(id, namespace: namespace))
    }

    /// Like `neighbour`, with an error that names `image`.
    package func neighbour(_ id: PoolID, _ namespace: Name, for image: String) async throws(RBDError) -> ImageStore {
        do { return try await neighbour(id, namespace) } catch { throw RBDError(error, image) }
    }

    /// Nil if the pool has been deleted, with all its images.
    package func neighbourIfExists(_ id: PoolID, _ namespace: Name, for image: String) async throws(RBDError)
        -> ImageStore?
    {
        do { return try await neighbour(id, namespace) } catch {
            if error.errno == Errno.noEntry { return nil }
            throw RBDError(error, image)
        }
    }

    /// The ancestors of an image with this parent, the nearest first. Throws ENOENT, naming what is missing.
    package func layers(from parent: ImageParent?, _ name: Name) async throws(RBDError) -> [ImageLayer] {
        try await ancestors(from: parent, name).map { each in
            ImageLayer(
                pool: each.header.dataPool ?? each.link.pool, namespace: each.link.namespace,
                prefix: Array(each.header.objectPrefix.utf8), layout: each.header.layout, snap: each.link.snap,
                overlap: each.snapshot.parent?.overlap.rawValue ?? 0, flattensDeeply: each.header.flattensDeeply,
                link: each.link)
        }
    }

    /// A snapshot from which a clone inherits data.
    package struct Ancestor {
        let link: ImageParent
        package let header: ImageHeader
        let snapshot: ImageSnapshot
    }

    package func ancestors(from parent: ImageParent?, _ name: Name) async throws(RBDError) -> [Ancestor] {
        var (ancestors, next): ([Ancestor], ImageParent?) = ([], parent)
        while let parent = next {
            guard ancestors.count < ImageLimits.depth else {
                throw .invalid(
                    "image '\(displayName(name))' has a chain of more than \(ImageLimits.depth) parents: flatten one of them"
                )
            }
            let there = try await neighbour(parent.pool, parent.namespace, for: displayName(name))
            guard let header = try await there.header(of: parent.id, name),
                let snapshot = header.snapshots.first(where: { $0.id == parent.snap && !$0.isBeingRemoved })
            else {
                throw RBDError(
                    errno: Errno.noEntry,
                    "image '\(displayName(name))': its parent, snapshot \(parent.snap) of image \(parent.id) in pool "
                        + "'\(there.pool.name)', does not exist")
            }
            ancestors.append(Ancestor(link: parent, header: header, snapshot: snapshot))
            next = snapshot.parent
        }
        return ancestors
    }

    /// A reader for the data of these layers.
    package func reader(of layers: [ImageLayer]) async throws(RADOSError) -> LayerReader {
        var found: [(pool: any ObjectPool, layer: ImageLayer)] = []
        for layer in layers { found.append((try await pool.neighbour(layer.pool, namespace: layer.namespace), layer)) }
        return LayerReader(found)
    }
}
