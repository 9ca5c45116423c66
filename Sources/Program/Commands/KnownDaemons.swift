import ClusterMap
import Wire

/// The daemons that have run in a directory of `nacre up`. This distinguishes an unmounted disk from a directory that
/// was never used.
///
/// `cluster.conf` has them in one line: `mon.a, osd.0 UUID 0, osd.1 UUID 4 removed`. Earlier releases omit the line,
/// and a later release writes it again at startup.
package struct KnownDaemons: Hashable, Sendable {
    /// The store of an OSD.
    package struct Store: Hashable, Sendable {
        /// The store's unique id.
        package var id: UniqueID
        /// The OSD's id in the cluster.
        package var osd: OSDID
        /// True once the cluster has removed the OSD.
        package var isRemoved = false

        package init(id: UniqueID, osd: OSDID) { (self.id, self.osd) = (id, osd) }
    }

    /// The name of the host's monitor.
    package var monitor: String?
    /// The stores by the names of the OSDs' directories.
    package var stores: [String: Store] = [:]

    package init() {}

    /// True if no daemon has ever run here.
    package var isEmpty: Bool { monitor == nil && stores.isEmpty }

    /// The directory of an OSD. A removed OSD counts only if no other one has its number.
    package func name(of osd: OSDID) -> String? {
        let found = stores.filter { $0.value.osd == osd }
        return found.first { !$0.value.isRemoved }?.key ?? found.keys.min()
    }

    /// Records the store in a directory. An earlier OSD with the same number must have been removed.
    package mutating func add(_ store: Store, in name: String) {
        for (other, known) in stores where known.osd == store.osd && known.id != store.id {
            stores[other]?.isRemoved = true
        }
        stores[name] = store
    }

    private static let monitorPrefix = "mon.", removed = "removed"

    /// Parses a line. Unreadable parts are skipped, because a later release may write more.
    package init(_ text: String) {
        for part in text.split(separator: ",") {
            let fields = part.split(separator: " ")
            if fields.count == 1, fields[0].hasPrefix(Self.monitorPrefix) {
                monitor = String(fields[0].dropFirst(Self.monitorPrefix.count))
            }
            guard fields.count >= 3, let id = UniqueID(String(fields[1])), let osd = Int32(fields[2]) else { continue }
            var store = Store(id: id, osd: OSDID(osd))
            store.isRemoved = fields.dropFirst(3).contains { $0 == Self.removed }
            stores[String(fields[0])] = store
        }
    }

    /// The line for `cluster.conf`.
    package var text: String {
        let osds = stores.sorted { $0.key < $1.key }.map { name, store in
            "\(name) \(store.id) \(store.osd.rawValue)" + (store.isRemoved ? " \(Self.removed)" : "")
        }
        return ((monitor.map { [Self.monitorPrefix + $0] } ?? []) + osds).joined(separator: ", ")
    }
}
