import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

/// Commands of `rbd` that show where images have data.
extension RBDCommand {
    struct Usage: AsyncParsableCommand, TargetArguments {
        static let configuration = CommandConfiguration(
            commandName: "du", abstract: "Show how much space the images of a pool, or one of them, use.",
            discussion: """
                For each snapshot, this is the space of what has changed since the one before it. The OSDs are asked, \
                so the numbers are exact, in blocks of 4 KiB, for one copy.
                """, aliases: ["disk-usage"])
        @OptionGroup var target: SnapshotOptionsGroup
        @Option(help: "Count only what has changed since this snapshot.") var fromSnap: Name?
        @Flag(help: "Add the space of snapshots to that of their images.") var mergeSnapshots = false
        @Flag(help: "Show what the images in the trash hold, and for which snapshots and clones.") var deleted = false
        @Flag(help: "For scripts written for Ceph: it is exact anyway.") var exact = false
        @OptionGroup var clientOptions: ClientOptions
        /// The whole pool, if no image is named.
        private var pool: PoolSpec? {
            get throws(CommandError) {
                guard target.spec == nil, target.location.image == nil else { return nil }
                return try PoolSpec(option: target.location.pool, namespace: target.location.namespace)
            }
        }
        var targets: [String] { get throws { [try pool?.description ?? target.imageOrSnapshotSpec.description] } }

        func run() async throws {
            if deleted { return try await showDeleted() }
            if let location = try pool {
                return try await clientOptions.images(in: location) { show(try await usage(of: $0)) }
            }
            let spec = try target.imageOrSnapshotSpec
            try await clientOptions.rbd {
                show(try await usage(of: spec, in: Images(pool: try await $0.pool(spec.place))))
            }
        }

        private func showDeleted() async throws {
            guard let location = try pool, fromSnap == nil, target.snap == nil else {
                throw CommandError(
                    errno: EINVAL, "--deleted shows the whole trash: name no image or snapshot, only --pool")
            }
            try await clientOptions.images(in: location) { images in
                let report = try await DeletedUsageReport(of: images)
                clientOptions.output.show(report, as: XMLNames("stats")) { $0.table }
            }
        }

        /// The space that an image, or a snapshot of it, takes.
        private func usage(of spec: ImageSpec, in images: Images) async throws -> UsageReport {
            let (info, snapshot, first) = try await images.diffEndpoints(spec, since: fromSnap)
            let snapshots = info.header.snapshots.filter { !$0.isBeingRemoved && !$0.isTemporary }
            // A named snapshot is compared with the one before it.
            let before = snapshot.flatMap { end in snapshots.last { $0.id < end.id } }
            let later = snapshots.filter { $0.id > first?.id ?? .none }
            let moments: [ImageSnapshot?] = snapshot == nil ? later + [nil] : [snapshot]
            let usage = try await images.usage(of: info, at: moments, since: first ?? before)
            return UsageReport(info, usage, mergeSnapshots)
        }

        /// The space that all images of a pool take.
        private func usage(of images: Images) async throws -> UsageReport {
            var report = UsageReport()
            let infos = await images.infos(try await images.list())
            let census = try await images.census(of: infos.compactMap { try? $0.get() })
            for image in infos {
                switch image {
                case .success(let info):
                    let moments = info.header.snapshots.filter { !$0.isBeingRemoved && !$0.isTemporary } + [nil]
                    let usage = try await images.usage(of: info, at: moments, census: census)
                    report.add(UsageReport(info, usage, mergeSnapshots))
                // An image that is being created or removed is not counted.
                case .failure(let error): guard error.errno == ENOENT else { throw error }
                }
            }
            return report
        }

        private func show(_ report: UsageReport) {
            clientOptions.output.show(report, as: XMLNames("stats")) { report in
                var rows = report.images.map { row in
                    [
                        row.name.text + (row.snapshot.map { "@\($0)" } ?? ""), TextFormat.bytes(row.provisionedSize),
                        TextFormat.bytes(row.usedSize),
                    ]
                }
                if let provisioned = report.totalProvisionedSize, let used = report.totalUsedSize {
                    rows.append(["<TOTAL>", TextFormat.bytes(provisioned), TextFormat.bytes(used)])
                }
                return TextFormat.table([("NAME", .left), ("PROVISIONED", .right), ("USED", .right)], rows)
            }
        }
    }

    struct Diff: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "diff", abstract: "Show where an image has data, or has changed since a snapshot.")
        @OptionGroup var target: SnapshotOptionsGroup
        @Option(help: "The earlier snapshot. Default: none, which shows all data of the image.") var fromSnap: Name?
        @Flag(help: "Show changed objects as a whole.") var wholeObject = false
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let (spec, from, wholeObjects) = (try target.imageOrSnapshotSpec, fromSnap, wholeObject)
            try await clientOptions.rbd { cluster in
                let (spec, pool) = try await cluster.resolveImage(spec)
                let images = Images(pool: pool)
                let (info, snapshot, first) = try await images.diffEndpoints(spec, since: from)
                let ranges = try await images.changed(info, since: first, until: snapshot)
                let rows = try await AsyncImage.with(info, at: snapshot, in: pool) { image in
                    try await DiffRow.all(of: image, since: first, in: ranges, wholeObjects)
                }
                clientOptions.output.show(rows, as: XMLNames("extents", "extent")) { rows in
                    TextFormat.table(
                        [("Offset", .left), ("Length", .left), ("Type", .left)],
                        rows.map { ["\($0.offset)", "\($0.length)", $0.exists == "true" ? "data" : "zero"] })
                }
            }
        }
    }
}

/// The output of `rbd du`.
private struct UsageReport: Report {
    /// An image, or a snapshot.
    struct Row: Codable {
        var name: Name
        /// The image id, which is part of the object names.
        var id: String
        /// The snapshot's name; absent for the image itself.
        var snapshot: Name?
        var snapshotId: UInt64?
        /// The size in bytes.
        var provisionedSize: UInt64
        /// The allocated space in bytes.
        var usedSize: UInt64
    }

    var images: [Row] = []
    /// The total size of all images, if there is more than one row.
    var totalProvisionedSize: UInt64?
    /// The allocated space of all rows in bytes.
    var totalUsedSize: UInt64?

    init() {}

    init(_ info: ImageInfo, _ moments: [ImageUsage], _ merged: Bool) {
        images = moments.map { view in
            Row(
                name: info.name, id: info.id, snapshot: view.snapshot?.name, snapshotId: view.snapshot?.id.rawValue,
                provisionedSize: view.provisioned, usedSize: view.used)
        }
        if merged, var last = images.last {
            last.usedSize = moments.reduce(0) { $0 + $1.used }
            images = [last]
        }
        computeTotals()
    }

    mutating func add(_ other: UsageReport) {
        images += other.images
        computeTotals()
    }

    private mutating func computeTotals() {
        guard images.count > 1 else { return }
        // The size of a snapshot is included in its image.
        totalProvisionedSize = images.reduce(UInt64(0)) { (total: UInt64, row: Row) -> UInt64 in
            // The total size of thin images may overflow.
            let (sum, isTooLarge) = total.addingReportingOverflow(row.snapshot == nil ? row.provisionedSize : 0)
            return isTooLarge ? .max : sum
        }
        totalUsedSize = images.reduce(0) { $0 + $1.usedSize }
    }
}

/// A line of `rbd diff`.
private struct DiffRow: Report {
    /// The offset in the image.
    var offset: UInt64
    /// The length in bytes.
    var length: UInt64
    /// `true` if there is data, otherwise `false`, as a string, like in Ceph.
    var exists: String

    /// The changes since a snapshot, or all data. Each line is within one object.
    static func all(
        of image: any ImageAccess, since from: ImageSnapshot?, in ranges: [Range<UInt64>], _ wholeObjects: Bool
    ) async throws -> [DiffRow] {
        var rows: [DiffRow] = []
        func add(_ range: Range<UInt64>, _ exists: Bool) {
            var start = range.lowerBound
            while start < range.upperBound {
                let end = min((start / image.objectSize + 1) * image.objectSize, range.upperBound)
                rows.append(DiffRow(offset: start, length: end - start, exists: "\(exists)"))
                start = end
            }
        }
        let query = from.map { ImageQuery.hasChanged(since: $0.id) } ?? .hasData
        try await ExtentScan(of: image, query, in: ranges, wholeObjects: wholeObjects).forEach { found in
            guard from != nil else { return found.forEach { add($0, true) } }
            // A changed range has data now, or was discarded.
            var left = found[...]
            try await ExtentScan(of: image, .hasData, in: found, wholeObjects: wholeObjects).forEach { data in
                for range in data {
                    while let next = left.first, next.lowerBound < range.upperBound {
                        if next.lowerBound < range.lowerBound {
                            add(next.lowerBound..<min(next.upperBound, range.lowerBound), false)
                        }
                        let both = next.clamped(to: range)
                        if !both.isEmpty { add(both, true) }
                        left.removeFirst()
                        guard next.upperBound > range.upperBound else { continue }
                        left.insert(range.upperBound..<next.upperBound, at: left.startIndex)
                        break
                    }
                }
            }
            for range in left { add(range, false) }
        }
        return rows
    }
}
