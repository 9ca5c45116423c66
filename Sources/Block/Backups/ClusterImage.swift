import Glibc
import RADOS
import RBD
import Reports
import SecureTransport
import Wire

/// An image's backup state for one target: its record and its hidden snapshots.
struct ClusterImage: ImageRecordStore {
    let spec: ImageSpec
    let pool: RADOSPool
    /// The image's state at the time of the lookup.
    let info: ImageInfo
    let clusterID: String
    let targetName: String

    var images: Images { Images(pool: pool) }
    var imageID: String { info.id }
    var name: Name { Name("\(spec.place)/\(spec.image)") }

    private var recordKey: String { LastBackup.recordPrefix + targetName }

    func record() async throws -> Bytes? {
        try await ImageMetadata(images.store).annotation(recordKey, ofID: info.id, info.name)
    }

    func replaceRecord(_ old: Bytes?, with new: Bytes) async throws -> Bool {
        if try await ImageMetadata(images.store).replaceAnnotation(recordKey, old, with: new, ofID: info.id, info.name)
        {
            return true
        }
        // Throws if the image was removed.
        _ = try await readCurrentInfo()
        return false
    }

    /// The image as it is now, even after a rename.
    func readCurrentInfo() async throws -> ImageInfo {
        guard let header = try await images.store.header(of: info.id, info.name), !header.isBeingRemoved else {
            throw BackupError(errno: ENOENT, "the image was removed meanwhile")
        }
        return ImageInfo(name: try await images.name(of: info.id) ?? info.name, id: info.id, header: header)
    }

    var idBeforeMigration: String? { info.header.origin?.split(separator: ".").last.map(String.init) }

    /// See `BackupSubject.origins`.
    func origins() async throws -> [String]? {
        let restored =
            try await ImageMetadata(images.store).annotation(ImageMetadata.originsAnnotation, ofID: info.id, info.name)
            .map { String($0) } ?? ""
        let all =
            restored.split(separator: " ").map(String.init) + [idBeforeMigration].compactMap(\.self)
            + (info.header.mirror.map { ["\($0.globalID)"] } ?? [])
        return all.isEmpty ? nil : all
    }

    /// The properties of the image at a snapshot. Snapshots do not include metadata, so the image's current metadata is
    /// used.
    func properties(at snapshot: ImageSnapshot, in cluster: Cluster) async throws -> ImageProperties {
        let (info, layout) = (try await readCurrentInfo(), info.header.layout)
        var properties = ImageProperties(name: name, size: snapshot.size.rawValue)
        (properties.order, properties.stripeUnit) = (layout.order, layout.stripeUnit)
        properties.stripeCount = layout.stripeCount
        properties.features = ImageFeature.all(in: ImageFeature.reported(for: info.header.features)).map(\.name)
        if let id = info.header.dataPool { properties.dataPool = try await cluster.pools().first { $0.id == id }?.name }
        properties.metadata = try await images.metadata(of: info.name).map { .init(key: $0.key, value: $0.value) }
        return properties
    }

    // MARK: Hidden snapshots

    /// The prefix of a target's snapshot tokens, so that each target removes only its own snapshots.
    private static func tokenPrefix(_ targetName: String) -> String {
        String(Bytes(targetName).sha256.hexadecimal.prefix(8))
    }

    static func newToken(for targetName: String) -> String {
        tokenPrefix(targetName) + Bytes.unguessable(12).hexadecimal
    }

    static func snapshot(_ token: String, in header: ImageHeader) -> ImageSnapshot? {
        header.snapshots.first { $0.name == ImageSnapshot.name(for: .backup, token: token) && !$0.isBeingRemoved }
    }

    /// Removes the snapshots that `choose` selects. `choose` receives this target's hidden snapshots, oldest first.
    func removeSnapshots(_ choose: ([(token: String, id: SnapID)]) -> [String]) async throws {
        let info = try await readCurrentInfo()
        let own = info.header.snapshots.filter { $0.service == .backup }.map { (String($0.name.text.suffix(32)), $0) }
            .filter { $0.0.hasPrefix(Self.tokenPrefix(targetName)) }
        let selected = Set(choose(own.map { ($0, $1.id) }))
        for (token, snapshot) in own where selected.contains(token) || snapshot.isBeingRemoved {
            try await images.removeSnapshot(snapshot, of: info)
        }
    }

    /// Removes one hidden snapshot, even if the task is cancelled. After a failure, the next backup removes it.
    func removeSnapshot(_ token: String) async { _ = await Task { try? await removeSnapshots { _ in [token] } }.value }
}
