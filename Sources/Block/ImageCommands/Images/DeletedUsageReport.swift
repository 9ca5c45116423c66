import CommandSupport
import RBD
import Reports
import Wire

/// The output of `rbd du --deleted`.
struct DeletedUsageReport: Report {
    /// An image in the trash.
    struct Row: Codable {
        /// The image's name before it was moved to the trash.
        var name: Name
        var id: String
        /// The space of the image and its snapshots in bytes.
        var usedSize: UInt64
        /// Whether the image can still be restored.
        var restorable: Bool
        /// The snapshots and clones that keep the image. An image in the trash is named by its id.
        var keptFor: [String]
    }

    var images: [Row] = []
    /// The space of all rows in bytes.
    var totalUsedSize: UInt64 = 0

    init(of pool: Images) async throws {
        var specs: [ImagePlace: String] = [:]
        for item in try await TrashUsage(pool.store).measure() {
            var keptFor: [String] = []
            for dependent in item.dependents {
                let place = dependent.place
                let spec = if let known = specs[place] { known } else { try await pool.location(of: place).description }
                specs[place] = spec
                keptFor.append(spec + (dependent.snapshot.map { "@\($0)" } ?? ""))
            }
            images.append(
                Row(
                    name: item.entry.name, id: item.id, usedSize: item.used, restorable: !item.entry.isBeingRemoved,
                    keptFor: keptFor))
            totalUsedSize += item.used
        }
    }

    var table: String {
        var rows = images.map {
            [$0.name.text, $0.id, TextFormat.bytes($0.usedSize), $0.restorable ? "yes" : "no", Self.list($0.keptFor)]
        }
        if rows.count > 1 { rows.append(["<TOTAL>", "", TextFormat.bytes(totalUsedSize), "", ""]) }
        return TextFormat.table(
            [("NAME", .left), ("ID", .left), ("USED", .right), ("RESTORABLE", .left), ("KEPT_FOR", .left)], rows)
    }

    private static func list(_ specs: [String]) -> String {
        specs.prefix(4).joined(separator: ", ") + (specs.count > 4 ? " and \(specs.count - 4) more" : "")
    }
}
