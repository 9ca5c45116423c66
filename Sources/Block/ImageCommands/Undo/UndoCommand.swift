import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

struct UndoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo", abstract: "Bring back what a command has removed or overwritten.",
        discussion: """
            `nacre undo ID` brings back an entry of `nacre undo ls`. Nothing is kept until you run \
            `nacre config set global undo_period 1d`.
            """,
        subcommands: [List.self, Restore.self, Forget.self], defaultSubcommand: Restore.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show what can be brought back, the oldest first.", aliases: ["list"])
        @OptionGroup var clientOptions: ClientOptions

        private struct Row: Report {
            var id: String
            var kind: String
            var name: Name
            var description: String
            /// The space that only this entry holds, not counting replication.
            var bytes: UInt64
            /// In seconds since 1970; 0 if unknown.
            var created: UInt64
            var expires: UInt64
        }

        func run() async throws {
            try await clientOptions.rbd { cluster in
                let status = try await cluster.undoStatus()
                let pools = status.pools.map { pool in
                    let row = Row(
                        id: pool.id, kind: "pool", name: pool.name, description: pool.victim.text, bytes: pool.bytes,
                        created: pool.deleted ?? 0, expires: pool.expires ?? 0)
                    return (time: Timestamp(seconds: UInt32(clamping: row.created), nanoseconds: 0), row: row)
                }
                let others = try await cluster.collectPerNamespace(in: nil) { images in
                    try await Self.rows(in: images.store, status)
                }
                let rows = (pools + others.flatMap(\.found)).sorted { $0.time < $1.time }.map(\.row)
                clientOptions.output.show(rows, as: XMLNames("entries", "entry")) { rows in
                    guard !rows.isEmpty else { return "" }
                    return TextFormat.table(
                        [("ID", .left), ("SINCE", .left), ("UNTIL", .left), ("SPACE", .right), ("WHAT", .left)],
                        rows.map {
                            [
                                $0.id, TextFormat.time($0.created), TextFormat.time($0.expires),
                                TextFormat.bytes($0.bytes), Text.clean($0.description),
                            ]
                        })
                }
                if status.period == nil, clientOptions.output.format == .plain {
                    Notice.printMessage("removals are final: `nacre config set global undo_period 1d` keeps them")
                }
            }
        }

        private static func rows(in store: ImageStore, _ status: UndoStatus) async throws -> [(
            time: Timestamp, row: Row
        )] {
            var rows: [(time: Timestamp, row: Row)] = []
            for entry in try await UndoIndex(store, period: status.period).entries() {
                let bytes = try await UndoUsage(store).measure(entry).reduce(0) { $0 + $1.bytes }
                let record = entry.record
                let row = Row(
                    id: record.id, kind: entry.kind, name: entry.name(in: store), description: entry.text(in: store),
                    bytes: bytes, created: UInt64(record.created.seconds), expires: record.expires)
                rows.append((record.created, row))
            }
            return rows
        }
    }

    struct Restore: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "restore", abstract: "Bring an entry back. The word `restore` may be left out.")
        @Argument(help: "The entry, as `undo ls` shows it.") var id: String
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.rbd { cluster in
                let status = try await cluster.undoStatus()
                if let pool = try await PoolRestorer(cluster: cluster, output: clientOptions.output).unfinished(id) {
                    return try await restore(pool, cluster)
                }
                switch try await KeptThing(id, in: cluster, status) {
                case .pool(let pool): try await restore(pool, cluster)
                case .entry(let entry, let store, let place): try await restore(entry, store, place, cluster, status)
                }
            }
        }

        private func restore(_ pool: UndoStatus.KeptPool, _ cluster: Cluster) async throws {
            guard try await !cluster.pools().contains(where: { $0.name == pool.name && $0.id.rawValue != pool.poolId })
            else {
                throw CommandError(errno: EEXIST, "another pool has the name '\(pool.name)' now: rename that one first")
            }
            let note = "It brings back \(pool.victim.text), and the deleted pools that its images need."
            let plan = Plan("undo", targets: [pool.item], losses: [], notes: [note])
            try await planOptions.carryOut(plan, in: cluster, output: clientOptions.output) {
                try await PoolRestorer(cluster: cluster, output: clientOptions.output).restore(pool)
            }
        }

        private func restore(
            _ entry: UndoEntry, _ store: ImageStore, _ place: PoolSpec, _ cluster: Cluster, _ status: UndoStatus
        ) async throws {
            let (record, text) = (entry.record, entry.text(in: store))
            try await UndoRestorer(store).requireRestorable(entry)
            // An undo can be undone even after `undo_period` was removed.
            let former = record.expires - min(record.expires, UInt64(record.created.seconds))
            let term = UndoTerm(seconds: status.period ?? max(former, 1), from: status.latestNow)
            let losses = (record.keepsState ? entry.images : []).map {
                Plan.Item("contents", id: $0.id, name: Name("\(store.pool.name)/\($0.name)"), "as they are now")
            }
            let plan = Plan(
                "undo", targets: [entry.item(in: store)], losses: losses, notes: ["It brings back \(text)."],
                undoSeconds: losses.isEmpty ? nil : term.seconds)
            try await planOptions.carryOut(plan, in: cluster, pool: place.pool, output: clientOptions.output) {
                try await UndoRestorer(store).restore(entry, keeping: term)
                clientOptions.output.printMessage("brought back \(text)")
            }
        }
    }

    struct Forget: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "forget", abstract: "Free the space of entries for good.")
        @Argument(help: ArgumentHelp("The entries, as `undo ls` shows them.", valueName: "id")) var ids: [String]
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.rbd { cluster in
                let status = try await cluster.undoStatus()
                var (things, seen) = ([KeptThing](), Set<String>())
                for id in ids where seen.insert(id).inserted {
                    things.append(try await KeptThing(id, in: cluster, status))
                }
                let items = things.map(\.item)
                let snapshots = things.flatMap { thing -> [Plan.Item] in
                    guard case .entry(let entry, let store, _) = thing, entry.record.keepsImage else { return [] }
                    let planner = ImagePlanner("undo forget", Images(store), of: cluster)
                    return entry.images.flatMap { info in
                        info.header.visibleSnapshots.map { planner.item($0, of: info) }
                    }
                }
                let plan = Plan("undo forget", targets: items, losses: items + snapshots)
                try await planOptions.carryOut(plan, in: cluster, output: clientOptions.output) {
                    for thing in things {
                        switch thing {
                        case .pool(let pool):
                            _ = try await cluster.administration.sendChange(
                                UndoRequest.forgetPool, ["poolid": "\(pool.poolId)"])
                        case .entry(let entry, let store, _): try await UndoReaper(store).free(entry.record)
                        }
                    }
                }
            }
        }
    }
}

/// What an id of `undo ls` stands for.
private enum KeptThing {
    case pool(UndoStatus.KeptPool)
    case entry(UndoEntry, ImageStore, PoolSpec)

    /// Throws ENOENT also for an entry that the key may not read.
    init(_ id: String, in cluster: Cluster, _ status: UndoStatus) async throws {
        if let pool = status.pools.first(where: { $0.id == id }) {
            self = .pool(pool)
            return
        }
        let places = try await cluster.collectPerNamespace(in: nil) { images in
            try await UndoRestorer(images.store).find(id, period: status.period).map { [($0, images.store)] } ?? []
        }
        guard let (place, found) = places.first(where: { !$0.found.isEmpty }) else {
            throw CommandError(errno: ENOENT, "nothing is kept with the id '\(Text.short(id))': see `nacre undo ls`")
        }
        self = .entry(found[0].0, found[0].1, place)
    }

    var item: Plan.Item {
        switch self {
        case .pool(let pool): pool.item
        case .entry(let entry, let store, _): entry.item(in: store)
        }
    }
}

extension UndoStatus.KeptPool {
    fileprivate var item: Plan.Item { Plan.Item("undo-entry", id: id, name: name, "pool") }
}

extension UndoEntry {
    func item(in store: ImageStore) -> Plan.Item {
        Plan.Item("undo-entry", id: record.id, name: name(in: store), kind)
    }
}
