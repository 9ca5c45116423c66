import Foundation
import Reports
import Scenarios

/// Compares the plan of a command with what the listings show before and after it.
struct PlanOracle {
    private struct Listed: Decodable {
        var id: String
        var snapshot: String?
        var snapshotId: UInt64?
        var size: UInt64?
    }

    private struct Snapshot: Decodable {
        var id: UInt64
        var name: String
    }

    private struct ListedPool: Decodable {
        var poolnum: Int
        var poolname: String
    }

    /// The pools, and the images and snapshots in them and in their trashes, as `KIND ID`.
    private struct Inventory {
        /// Each with the pool that it is in.
        var items: [String: String] = [:]
        var sizes: [String: UInt64] = [:]
    }

    let run: Circumstances
    let workstation: Workstation

    private static let timeoutMilliseconds = 25_000

    /// Runs a command by `execute`, with the digest of its plan. Nothing is judged unless `isCalm` holds throughout.
    @discardableResult
    func check(_ words: [String], isCalm: () -> Bool, execute: ([String]) -> Workstation.Result) -> Workstation.Result {
        let command = words.prefix { !$0.contains("/") && !$0.hasPrefix("-") }.prefix(3).joined(separator: " ")
        let before = inventory(), dryRun = ask(words + ["--dry-run"]), unchanged = inventory()
        guard let before, let unchanged, dryRun.status != nil, isCalm() else { return execute(words) }
        if before.items != unchanged.items || before.sizes != unchanged.sizes {
            run.report(.plan, "a dry run changes something: \(command)", "\(words)")
        }
        guard dryRun.status == 0, let plan: Reports.Plan = JSONDecoder.read(dryRun.output) else {
            let result = execute(words)
            if result.status == 0 { run.report(.plan, "a plan refuses what succeeds: \(command)", dryRun.output) }
            return result
        }
        let result = execute(words + ["--plan=\(plan.digest)"])
        guard let status = result.status, let after = inventory(), isCalm() else { return result }
        let planned = Set(plan.losses.map { "\($0.kind) \($0.id)" })
        let expected = Set(before.items.filter { planned.contains($0.key) || planned.contains($0.value) }.keys)
        let lost = Set(before.items.keys).subtracting(after.items.keys)
        let cut = before.sizes.filter { id, size in after.sizes[id].map { $0 < size } ?? false }.keys
        let unplanned = lost.subtracting(expected).union(
            cut.filter { id in !plan.losses.contains { $0.id.hasPrefix(id) } })
        if !unplanned.isEmpty {
            run.report(
                .plan, "a command loses more than its plan says: \(command)", "\(unplanned.sorted()), \(plan.text)")
        } else if status == 0, !expected.isSubset(of: lost) {
            run.report(.plan, "a command loses less than its plan says: \(command)", "\(lost.sorted()), \(plan.text)")
        } else if status == ESTALE, !run.hasSchedules {
            run.report(.plan, "a plan changes by itself: \(command)", plan.text)
        }
        return result
    }

    private func ask(_ words: [String]) -> Workstation.Result {
        workstation.run(words + ["--format=json"], timeoutMilliseconds: Self.timeoutMilliseconds)
    }

    private func list<Row: Decodable>(_ words: String...) -> [Row]? {
        let result = ask(words)
        return result.status == 0 ? JSONDecoder.read(result.output) : nil
    }

    /// Nil if a listing fails. It leaves out what schedules may remove at any time.
    private func inventory() -> Inventory? {
        guard let pools: [ListedPool] = list("osd", "lspools") else { return nil }
        var found = Inventory()
        for pool in pools {
            let owner = "pool \(pool.poolnum)", name = pool.poolname
            found.items[owner] = owner
            guard let rows: [Listed] = list("rbd", "ls", "-l", name),
                let trash: [Listed] = list("rbd", "trash", "ls", name)
            else { return nil }
            for row in rows where row.snapshot?.hasPrefix("auto-") != true {
                found.items[row.snapshotId.map { "snapshot \(row.id)@\($0)" } ?? "image \(row.id)"] = owner
                if row.snapshot == nil { found.sizes[row.id] = row.size }
            }
            for image in trash {
                guard let snapshots: [Snapshot] = list("rbd", "snap", "ls", "--pool=\(name)", "--image-id=\(image.id)")
                else { return nil }
                found.items["image \(image.id)"] = owner
                for snapshot in snapshots where !snapshot.name.hasPrefix("auto-") {
                    found.items["snapshot \(image.id)@\(snapshot.id)"] = owner
                }
            }
        }
        return run.hasPurgeSchedule ? nil : found
    }
}
