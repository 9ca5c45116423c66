import Protocol
import RADOS
import Wire

/// Measures what the images in the trash hold, and finds for whom.
package struct TrashUsage: Sendable {
    /// A snapshot or a clone that keeps an image in the trash.
    package struct Dependent: Hashable, Sendable {
        package let place: ImagePlace
        /// Nil for the clone itself.
        package let snapshot: Name?
    }

    package struct Item: Sendable {
        package let id: String
        package let entry: TrashEntry
        /// The bytes of the image and its snapshots.
        package let used: UInt64
        /// A final clone is replaced by its own dependents.
        package let dependents: [Dependent]
    }

    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    package func measure() async throws(RBDError) -> [Item] {
        var images: [(entry: TrashEntry, info: ImageInfo)] = []
        for (id, entry) in try await ImageTrash(store).listEntries() {
            if let info = try await store.info(withID: id, entry.name) { images.append((entry, info)) }
        }
        let census = try await DataObjects(store).census(of: images.map(\.info))
        var (items, known) = ([Item](), [ImagePlace: [Dependent]]())
        for (entry, info) in images {
            let moments = info.header.snapshots.filter { !$0.isBeingRemoved } + [nil]
            let used = try await DataObjects(store).usage(of: info, at: moments, census: census).reduce(0) {
                $0 + $1.used
            }
            items.append(
                Item(id: info.id, entry: entry, used: used, dependents: try await dependents(of: info, &known)))
        }
        return items
    }

    private func dependents(of info: ImageInfo, _ known: inout [ImagePlace: [Dependent]]) async throws(RBDError)
        -> [Dependent]
    {
        let place = ImagePlace(info.id, in: store)
        if let found = known[place] { return found }
        var found = info.header.snapshots.filter { !$0.isHidden && !$0.isBeingRemoved }.map {
            Dependent(place: place, snapshot: $0.name)
        }
        // A damaged header may name one of its ancestors as a clone.
        known[place] = found
        for child in try await ImageClones(store).children(of: info) {
            let place = ImagePlace(pool: child.pool, namespace: child.namespace, id: child.id)
            guard let clone = try await store.image(at: place) else { continue }
            if clone.info.header.formerSize == nil {
                found.append(Dependent(place: place, snapshot: nil))
            } else {
                found += try await TrashUsage(clone.store).dependents(of: clone.info, &known)
            }
        }
        known[place] = found
        return found
    }
}
