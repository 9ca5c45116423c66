import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

/// The plans of commands that remove images, or move them to the trash.
extension ImagePlanner {
    func plan(_ removal: ChangePreview.Removal) async throws -> Plan {
        guard let info = removal.info else { return Plan(command, targets: [item(removal)], losses: []) }
        let period = removal.isIncomplete ? nil : try await images.undoPeriod(of: info)
        let clones = period == nil ? try await removedClones(of: info) ?? [] : []
        return Plan(
            command, targets: [item(removal)], losses: losses(removal) + clones, users: try await users(of: info),
            stops: mirror(of: info), notes: try await refusalWhileOpen([info]) + backups(of: info),
            undoSeconds: period)
    }

    func plan(movingToTrash info: ImageInfo, keptUntil expiry: Timestamp) async throws -> Plan {
        Plan(
            command, targets: [item(info)], losses: [], users: try await users(of: info),
            stops: ["'\(label(info.name))' cannot be used while it is in the trash."] + mirror(of: info),
            notes: try await refusalWhileOpen([info]) + [fateInTrash(of: info, expiry)] + backups(of: info))
    }

    private func fateInTrash(of info: ImageInfo, _ expiry: Timestamp) async throws -> String {
        let kept: ImageSnapshot?
        do { kept = try await preview.snapshotPreventingRemoval(of: info) } catch {
            // The move itself needs no rights to the pools of clones.
            guard error.errno == EPERM else { throw error }
            return "It stays in the trash, and keeps its space, while it has clones, such as those in other pools."
        }
        if let kept {
            return "It stays in the trash, and keeps its space, while it has clones or snapshots that no schedule has "
                + "taken, such as '\(kept.formerName ?? kept.name)'."
        }
        let earliest = UInt64(max(expiry.seconds, Images.systemTime().seconds + 1))
        guard let purge = try await images.purgeSchedules().map({ $0.next(after: earliest - 1) }).min() else {
            return "It can be restored until it is removed from the trash."
        }
        let count = info.header.visibleSnapshots.count
        return "The purge at \(TextFormat.time(purge)) removes it for good"
            + (count == 0 ? "" : ", with its \(count) scheduled snapshot\(count == 1 ? "" : "s")")
            + ". A later expiry (--expires-at) keeps it longer."
    }

    /// `isScheduled` is for a purge whose removals `nacre undo` does not keep.
    func plan(purging removals: [ChangePreview.Removal], leaving refusals: [RBDError], isScheduled: Bool = false)
        async throws -> Plan
    {
        Plan(
            command, targets: [place], losses: removals.flatMap(losses), notes: refusals.map { "Not removed: \($0)." },
            undoSeconds: isScheduled ? nil : try await images.undoPeriod())
    }

    /// The plan of a new purge schedule for these trashes. Its losses are those of the first purge.
    static func plan(adding schedule: Schedule, to planners: [ImagePlanner]) async throws -> Plan {
        let first = schedule.next(after: UInt64(Images.systemTime().seconds))
        var losses: [Plan.Item] = []
        for planner in planners {
            let expired = try await planner.images.trash().filter { UInt64($0.entry.keptUntil.seconds) <= first }
            losses += await planner.preview.purge(of: expired).removals.flatMap(planner.losses)
        }
        return Plan(
            "rbd trash purge schedule add", targets: planners.map(\.place), losses: losses,
            notes: [
                "The first purge is at \(TextFormat.time(first)). Each purge removes the expired images in the trash "
                    + "for good, with their scheduled snapshots. `nacre undo` does not keep them."
            ])
    }
}

extension Cluster {
    /// `keepSchedules`, with a line in the audit log for each purge that removes images.
    package func keepLoggedSchedules(report: @escaping @Sendable (String) -> Void) async {
        await keepSchedules(report: report) { images, expired in
            let planner = ImagePlanner("scheduled purge of the trash", images, of: self)
            let removals = await planner.preview.purge(of: expired).removals
            guard !removals.isEmpty,
                let plan = try? await planner.plan(purging: removals, leaving: [], isScheduled: true)
            else { return }
            await self.log(AuditedStep(plan, pool: try? await self.map().pools[images.poolID]?.name))
        }
    }
}
