import ArgumentParser
import CRUSH
import ClusterMap
import ClusterState
import Storage
import Protocol
import Wire

/// `osd tree` and `osd df`: the hierarchy with the state and the contents of the OSDs.
enum HierarchyCommands {
    struct Tree: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd tree", "Show the hierarchy with every OSD's state.")
        @Argument(help: "Only OSDs that are up, down, in or out, with their buckets.") var states: [OSDState] = []
        /// Sent by `osd tree-from` and `osd crush tree`.
        var bucket: String?
        var shadow = false
        static let wire: WireFields = ["states": .nonEmpty, "bucket": .nonEmpty]

        func reply(_ view: ClusterView) throws(CommandFailure) -> OSDTree {
            let whole = tree(of: view.map, withShadows: shadow)
            var (nodes, stray) = (whole.nodes, whole.stray)
            if let bucket {
                let item = try view.map.crush.existingItem(bucket).rawValue
                let start = nodes.firstIndex { $0.id == item } ?? 0
                let end = nodes[(start + 1)...].firstIndex { $0.depth <= nodes[start].depth } ?? nodes.count
                (nodes, stray) = (Array(nodes[start..<end]), [])
            }
            if !states.isEmpty {
                func isWanted(_ node: OSDTree.Node) -> Bool { states.allSatisfy { $0.matches(node) } }
                stray.removeAll { !isWanted($0) }
                // In reverse order, each selected OSD comes before the buckets that contain it.
                var kept: [OSDTree.Node] = []
                for node in nodes.reversed() {
                    let hasMore = kept.last.map { $0.depth > node.depth } ?? false
                    if node.exists == nil ? hasMore : isWanted(node) { kept.append(node) }
                }
                nodes = kept.reversed()
            }
            return OSDTree(nodes: nodes, stray: stray)
        }
    }

    struct Subtree: ClusterCommand, CommandAlias {
        typealias Handler = Tree
        static let entry = CommandEntry("osd tree-from", "Show the hierarchy below a bucket.", wireCommand: "osd tree")
        @Argument(help: "The bucket's name.") var name: String
        @Argument(help: "Only OSDs that are up, down, in or out.") var states: [OSDState] = []
        static let wire: WireFields = ["name": "bucket", "states": .nonEmpty]
    }

    /// States by which OSDs can be selected.
    enum OSDState: String, ExpressibleByArgument, CaseIterable, ArgumentValue {
        case up, down, `in`, out, destroyed

        func matches(_ node: OSDTree.Node) -> Bool {
            switch self {
            case .up: node.status == "up"
            case .down: node.status == "down" && node.exists == 1
            case .in: node.reweight ?? 0 > 0 && node.exists == 1
            case .out: node.reweight == 0 && node.exists == 1
            case .destroyed: false
            }
        }
    }

    struct CRUSHTree: ClusterCommand, CommandAlias {
        typealias Handler = Tree
        static let entry = CommandEntry("osd crush tree", "Show the hierarchy, as `osd tree` does.")
        @Flag(help: "Also show the hierarchy of each device class.") var showShadow = false
        static let wire: WireFields = ["showShadow": "shadow"]
    }

    static func tree(of map: OSDMap, withShadows: Bool = false) -> OSDTree {
        let hierarchy = Hierarchy(map, withShadows: withShadows)
        return OSDTree(
            nodes: hierarchy.entries.map { node($0.item, $0.weight, $0.depth, $0.children, map) },
            stray: hierarchy.stray.map { node(ItemID($0), .zero, 0, nil, map) })
    }

    private static func node(
        _ item: ItemID, _ weight: CRUSHWeight, _ depth: Int, _ children: [ItemID]?, _ map: OSDMap
    ) -> OSDTree.Node {
        let type = map.crush.bucket(item)?.type ?? .osd
        var node = OSDTree.Node(
            id: item.rawValue,
            name: map.crush.bucket(item).map(map.crush.fullName) ?? map.crush.name(of: item) ?? item.osd?.description
                ?? "\(item)", type: map.crush.types[type] ?? "\(type)", typeId: Int(type.rawValue),
            crushWeight: CRUSHCommands.decimalFromFixedPoint(weight.rawValue), depth: depth,
            children: children.map { $0.reversed().map(\.rawValue) }, poolWeights: [:])
        guard let osd = item.osd else { return node }
        let record = map.osds[osd]
        node.deviceClass = map.crush.device(osd)?.deviceClass
        node.exists = record == nil ? 0 : 1
        node.status = record?.isUp == true ? "up" : "down"
        node.reweight = CRUSHCommands.decimalFromFixedPoint(record?.reweight ?? 0)
        node.primaryAffinity = CRUSHCommands.decimalFromFixedPoint(record?.primaryAffinity ?? OSDRecord.fullAffinity)
        return node
    }

    // MARK: Usage

    struct Usage: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd df",
            "Show how full OSDs are, and how many PGs they have and should have; `df tree` also shows the buckets.")
        @Argument(
            help: ArgumentHelp(
                "`tree` to include buckets. Then `class CLASS` or `name NAME` to filter.",
                valueName: "method"))
        var words: [String] = []
        var outputMethod: String?
        var filterBy: String?
        var filter: String?
        static let wire: WireFields = ["words": .unsent]

        var arguments: [String: String] {
            get throws {
                var (sent, rest) = (self, words[...])
                if rest.first == "tree" { sent.outputMethod = "tree" }
                if ["plain", "tree"].contains(rest.first) { rest.removeFirst() }
                if let choice = rest.popFirst() {
                    guard ["class", "name"].contains(choice), let filter = rest.popFirst(), rest.isEmpty else {
                        throw ValidationError("'\(choice)' is not understood: give [tree] [class CLASS | name NAME]")
                    }
                    (sent.filterBy, sent.filter) = (choice, filter)
                }
                return try sent.encodedProperties()
            }
        }

        func reply(_ view: ClusterView) throws(CommandFailure) -> OSDUsage {
            let only = try selectedOSDs(in: view.map)
            let osds = UsageTable(view, only)
            let hierarchy = Hierarchy(view.map)
            var nodes: [OSDUsage.Node] = []
            if outputMethod == "tree" {
                // In reverse order, the sums of everything below a bucket are known before the bucket itself.
                var sums: [ItemID: OSDUsage.Node] = [:]
                for entry in hierarchy.entries.reversed() {
                    let node = osds.node(entry, view.map, sums)
                    sums[entry.item] = node
                    nodes.append(node)
                }
                nodes.reverse()
                if let only {
                    var kept: [OSDUsage.Node] = []
                    for node in nodes.reversed() {
                        let hasMore = kept.last.map { $0.depth > node.depth } ?? false
                        if ItemID(node.id).osd.map(only.contains) ?? hasMore { kept.append(node) }
                    }
                    nodes = kept.reversed()
                }
            } else {
                let weights = Dictionary(
                    hierarchy.entries.map { ($0.item, $0.weight) }, uniquingKeysWith: { first, _ in first })
                for osd in view.map.osds.keys where weights[ItemID(osd)] != nil && only?.contains(osd) != false {
                    let weight = weights[ItemID(osd)] ?? .zero
                    nodes.append(osds.node(.init(item: ItemID(osd), weight: weight, depth: 0), view.map, [:]))
                }
            }
            let stray = hierarchy.stray.filter { only?.contains($0) != false }.map {
                osds.node(.init(item: ItemID($0), weight: .zero, depth: 0), view.map, [:])
            }
            return OSDUsage(nodes: nodes, stray: stray, summary: osds.summary)
        }

        /// The OSDs that `osd df` is asked for; nil for all.
        private func selectedOSDs(in map: OSDMap) throws(CommandFailure) -> Set<OSDID>? {
            guard let filter else { return nil }
            if filterBy == "name" { return map.crush.osds(below: try map.crush.existingItem(filter)) }
            return Set(map.crush.devices.filter { $0.deviceClass == filter }.map(\.id))
        }
    }
}

/// The buckets and OSDs of a map in the order in which administrators see them: roots by ascending ID, then the items
/// of each bucket by class and ID, or by name.
private struct Hierarchy {
    struct Entry {
        var item: ItemID
        var weight: CRUSHWeight
        var depth: Int
        /// The items of a bucket, in order; nil for an OSD.
        var children: [ItemID]?
    }

    /// The maximum number of entries: far more than all OSDs and their buckets.
    private static let maxEntries = 4 * MapLimits.osds

    private(set) var entries: [Entry] = []
    /// OSDs that are in no bucket.
    private(set) var stray: [OSDID] = []
    private let crush: CRUSHMap
    private let classes: [OSDID: String]

    init(_ map: OSDMap, withShadows hasShadows: Bool = false) {
        crush = map.crush
        classes = Dictionary(
            map.crush.devices.map { ($0.id, $0.deviceClass ?? "") }, uniquingKeysWith: { first, _ in first })
        var held: Set<ItemID> = []
        for bucket in map.crush.buckets { held.formUnion(bucket.items.map(\.id)) }
        if hasShadows {
            let inner = Set(map.crush.shadowBuckets.flatMap { $0.items.map(\.id) })
            for root in map.crush.shadowBuckets where !inner.contains(root.id) {
                append(root, weight: root.weight, depth: 0)
            }
        }
        for root in map.crush.buckets.reversed() where !held.contains(root.id) {
            append(root, weight: root.weight, depth: 0)
        }
        stray = map.osds.keys.filter { !held.contains(ItemID($0)) }
    }

    /// The map has no cycles, and `CRUSHLimits.depth` limits its depth. But buckets with several parents multiply from
    /// level to level, so a list that is too long to read is truncated.
    private mutating func append(_ bucket: Bucket, weight: CRUSHWeight, depth: Int) {
        let items = bucket.items.sorted { isBefore($0.id, $1.id) }
        entries.append(Entry(item: bucket.id, weight: weight, depth: depth, children: items.map(\.id)))
        guard entries.count < Self.maxEntries else { return }
        for item in items {
            if let below = crush.bucket(item.id) {
                append(below, weight: item.weight, depth: depth + 1)
            } else {
                entries.append(Entry(item: item.id, weight: item.weight, depth: depth + 1))
            }
        }
    }

    /// The sort order of a bucket's items. Buckets sort like OSDs without a class.
    private func isBefore(_ left: ItemID, _ right: ItemID) -> Bool {
        switch (left.osd, right.osd) {
        case (let one?, let other?):
            let (first, second) = (classes[one] ?? "", classes[other] ?? "")
            return first == second ? one < other : first < second
        case (nil, nil): return (crush.name(of: left) ?? "") < (crush.name(of: right) ?? "")
        case (let osd?, nil): return classes[osd]?.isEmpty ?? true
        case (nil, let osd?): return !(classes[osd]?.isEmpty ?? true)
        }
    }
}

/// What every OSD holds, and the totals.
private struct UsageTable {
    private let pgCounts: [OSDID: Int]
    private let idealPGCounts: [OSDID: Double]
    private let reports: [OSDID: OSDTracker.Report]
    private let compression: [OSDID: CompressionUsage]
    private(set) var summary: OSDUsage.Summary

    /// Limits the table to the OSDs in `only`; nil for all.
    init(_ view: ClusterView, _ only: Set<OSDID>?) {
        let pgCounts = view.pgs.copyCounts(in: view.map.poolsInOrder.map(\.id))
        let ideals = Balancer.idealCopyCounts(of: view.map)
        self.pgCounts = pgCounts
        self.idealPGCounts = ideals
        reports = view.watch.reports.filter { only?.contains($0.key) != false }
        compression = PoolSavings.byOSD(in: view).filter { only?.contains($0.key) != false }
        let reported = reports.values.map(\.statistics)
        let total = reported.reduce(0) { $0 &+ $1.capacity >> 10 }
        let used = reported.reduce(0) { $0 &+ min($1.used, $1.capacity) >> 10 }
        let average = total == 0 ? 0 : Double(used) / Double(total) * 100
        let shares = reported.filter { $0.capacity > 0 }.map { Double($0.used) / Double($0.capacity) * 100 }
        let variance = shares.reduce(0) { $0 + ($1 - average) * ($1 - average) } / Double(max(shares.count, 1))
        let surplus = view.map.osds.filter { $0.value.isUp && $0.value.isIn }.map {
            Double(pgCounts[$0.key, default: 0]) - ideals[$0.key, default: 0]
        }
        summary = OSDUsage.Summary(
            totalKb: total, totalKbUsed: used, totalKbAvail: total - used, averageUtilization: Self.rounded(average),
            minVar: Self.rounded((shares.min() ?? 0) / max(average, 1e-9)),
            maxVar: Self.rounded((shares.max() ?? 0) / max(average, 1e-9)), dev: Self.rounded(variance.squareRoot()),
            lowestPgs: Self.rounded(min(0, surplus.min() ?? 0)), highestPgs: Self.rounded(max(0, surplus.max() ?? 0)))
        if average == 0 { (summary.minVar, summary.maxVar) = (0, 0) }
        summary.totalKbUsedData = used
        summary.totalKbUsedOmap = reported.reduce(0) { $0 &+ Self.metadataKiB(of: $1).omap }
        summary.totalKbUsedMeta = reported.reduce(0) { $0 &+ Self.metadataKiB(of: $1).rest }
        summary.compression = compression.values.sum
    }

    private static func metadataKiB(of reported: OSDStatistics?) -> (omap: UInt64, rest: UInt64) {
        let (all, omap) = (reported?.space?.metadataBytes ?? 0, reported?.space?.omapBytes ?? 0)
        return (omap >> 10, (all - min(all, omap)) >> 10)
    }

    static func rounded(_ value: Double) -> Double { (value * 100).rounded() / 100 }

    /// An OSD, or a bucket with the sums of everything below it.
    func node(_ entry: Hierarchy.Entry, _ map: OSDMap, _ sums: [ItemID: OSDUsage.Node]) -> OSDUsage.Node {
        let type = map.crush.bucket(entry.item)?.type ?? .osd
        var node = OSDUsage.Node(
            id: entry.item.rawValue, name: map.crush.name(of: entry.item) ?? entry.item.osd?.description ?? "",
            type: map.crush.types[type] ?? "\(type)", typeId: Int(type.rawValue),
            crushWeight: CRUSHCommands.decimalFromFixedPoint(entry.weight.rawValue), depth: entry.depth, reweight: 0,
            kb: 0, kbUsed: 0,
            kbAvail: 0, utilization: 0, var: 0, pgs: 0, idealPgs: 0, status: "",
            children: entry.children?.map(\.rawValue))
        if let osd = entry.item.osd {
            let record = map.osds[osd]
            let reported = reports[osd]?.statistics
            node.deviceClass = map.crush.device(osd)?.deviceClass
            node.reweight = CRUSHCommands.decimalFromFixedPoint(record?.reweight ?? 0)
            node.kb = (reported?.capacity ?? 0) >> 10
            node.kbUsed = min(reported?.used ?? 0, reported?.capacity ?? 0) >> 10
            (node.kbUsedOmap, node.kbUsedMeta) = (
                Self.metadataKiB(of: reported).omap, Self.metadataKiB(of: reported).rest
            )
            node.compression = compression[osd] ?? CompressionUsage()
            node.pgs = pgCounts[osd, default: 0]
            node.idealPgs = Self.rounded(idealPGCounts[osd, default: 0])
            node.status = record?.isUp == true ? "up" : "down"
        } else {
            for below in entry.children ?? [] {
                guard let child = sums[below] else { continue }
                node.kb += child.kb
                node.kbUsed += child.kbUsed
                node.kbUsedOmap = (node.kbUsedOmap ?? 0) &+ (child.kbUsedOmap ?? 0)
                node.kbUsedMeta = (node.kbUsedMeta ?? 0) &+ (child.kbUsedMeta ?? 0)
                node.pgs += child.pgs
                node.idealPgs += child.idealPgs
                node.reweight += child.reweight * child.crushWeight
            }
            node.idealPgs = Self.rounded(node.idealPgs)
            node.compression = (entry.children ?? []).compactMap { sums[$0]?.compression }.sum
            node.reweight = entry.weight == .zero ? 0 : Self.rounded(node.reweight / max(node.crushWeight, 1e-5))
        }
        node.kbAvail = node.kb - node.kbUsed
        node.kbUsedData = node.kbUsed
        node.utilization = node.kb == 0 ? 0 : Self.rounded(Double(node.kbUsed) / Double(node.kb) * 100)
        let average = summary.averageUtilization
        node.var = average == 0 ? 0 : Self.rounded(node.utilization / average)
        return node
    }
}
