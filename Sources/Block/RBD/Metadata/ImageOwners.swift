import RADOS
import Storage
import Wire

/// Finds the images that data objects belong to, for reports of damage.
package enum ImageOwners {
    package struct Owner: Sendable {
        /// The image's spec.
        package let name: String
        package let layout: ImageLayout
        /// The number of the object in the image.
        package let number: UInt64
    }

    /// Headers may be unavailable too, so the search ends after this time with what it has found.
    private static let timeout = Duration.seconds(5)

    package static func find(of objects: [ObjectID], in cluster: Cluster) async -> [ObjectID: Owner] {
        let (stream, results) = AsyncStream<(ObjectID, Owner)>.makeStream()
        let search = Task {
            var images: [ImagePlace: (name: String, layout: ImageLayout)?] = [:]
            for object in objects {
                guard let (place, number) = place(of: object) else { continue }
                if images[place] == nil { images[place] = .some(try? await readNameAndLayout(at: place, in: cluster)) }
                guard case let image?? = images[place] else { continue }
                results.yield((object, Owner(name: image.name, layout: image.layout, number: number)))
            }
            results.finish()
        }
        let timer = Task {
            try? await Task.sleep(for: timeout)
            results.finish()
        }
        defer { for task in [search, timer] { task.cancel() } }
        return await stream.reduce(into: [:]) { $0[$1.0] = $1.1 }
    }

    /// Nil unless the object has data of an image.
    static func place(of object: ObjectID) -> (image: ImagePlace, number: UInt64)? {
        let parts = object.name.bytes.split(separator: ObjectName.namespaceSeparator, omittingEmptySubsequences: false)
        guard let found = ImageNaming.image(ofData: Bytes(Array(parts[parts.count - 1]))) else { return nil }
        let namespace = Name(parts.count > 1 ? String(decoding: parts[0], as: UTF8.self) : "")
        return (ImagePlace(pool: found.pool ?? object.pool, namespace: namespace, id: found.id), found.number)
    }

    /// Nil if the pool does not exist.
    static func store(at place: ImagePlace, in cluster: Cluster) async throws -> ImageStore? {
        guard let pool = try await cluster.map().pools[place.pool]?.name else { return nil }
        return ImageStore(pool: try await cluster.pool(named: pool, namespace: place.namespace))
    }

    private static func readNameAndLayout(at place: ImagePlace, in cluster: Cluster) async throws -> (
        name: String, layout: ImageLayout
    )? {
        guard let store = try await store(at: place, in: cluster),
            let header = try await store.header(of: place.id, Name(place.id))
        else { return nil }
        return (try await Images(store).location(of: place).description, header.layout)
    }
}
