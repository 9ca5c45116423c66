import ClusterMap
import CommandSupport
import Glibc
import MonitorCommands
import Protocol
import RADOS
import RBD
import Storage
import Tasks
import Wire

/// Commands that are sent to the primary of a placement group, such as `nacre pg scrub`.
struct PGActions: Sendable {
    private let connection: ClusterConnection
    let output: Output

    /// How long a primary may take to answer.
    private static let answerSeconds: Int64 = 15

    /// Sends commands through `connection`, and prints the results to `output`.
    init(connection: ClusterConnection, output: Output) {
        self.connection = connection
        self.output = output
    }

    /// The kinds of scrub that can be requested for a PG.
    enum ScrubMode: String, Sendable {
        /// Compares the replicas' object lists and metadata.
        case scrub
        /// Also compares their data.
        case deepScrub = "deep-scrub"
        /// Compares their data, and replaces bad replicas with good ones.
        case repair

        var command: PGCommand {
            switch self {
            case .scrub: .scrub
            case .deepScrub: .deepScrub
            case .repair: .repair
            }
        }
    }

    /// Schedules a scrub or repair of a PG. It starts as soon as the OSDs have capacity for it.
    func requestScrub(_ order: ScrubMode, _ name: String) async throws(CommandError) {
        let pg = try await resolve(name)
        _ = try await send(pg, order.command)
        output.printMessage("pg \(pg.id) is instructed to \(order.rawValue) by its primary osd.\(pg.primary)")
    }

    /// Schedules a scrub or repair of all PGs of a pool, or of all PGs whose primary is an OSD. The name `all` selects
    /// every OSD.
    func requestScrubOfAll(_ order: ScrubMode, of name: String, isPool: Bool) async throws(CommandError) {
        let dump = try await Administration(monitor: connection, output: output).fetchPGDump()
        let pools: [Pool]
        do throws(RADOSError) { pools = try await connection.cluster.pools() } catch { throw CommandError(error) }
        let isSelected: (PGDump.PG) -> Bool
        if isPool {
            guard let pool = pools.first(where: { $0.name == Name(name) }) else {
                throw CommandError(errno: ENOENT, "pool '\(name)' does not exist: `osd pool ls` lists those that do")
            }
            isSelected = { $0.pgid.hasPrefix("\(pool.id).") }
        } else if ["all", "any", "*"].contains(name) {
            isSelected = { _ in true }
        } else {
            guard let osd = Int32(name.hasPrefix("osd.") ? String(name.dropFirst(4)) : name) else {
                throw CommandError(errno: EINVAL, "'\(name)' is not an OSD: give a number or osd.NUMBER", isUsage: true)
            }
            isSelected = { $0.actingPrimary == osd }
        }
        var count = 0
        for state in dump.pgStats where isSelected(state) && state.actingPrimary >= 0 {
            guard let id = PGID(state.pgid), let pool = pools.first(where: { $0.id == id.pool }) else { continue }
            let pg = PG(id: id, pool: pool.name, primary: state.actingPrimary, epoch: dump.epoch)
            _ = try await send(pg, order.command)
            count += 1
        }
        output.printMessage("\(count) pgs are instructed to \(order.rawValue)")
    }

    /// Lists inconsistent objects like `rados`: as JSON, and with its exit status.
    func listInconsistentObjects(_ name: String) async throws(CommandError) {
        let actions = PGActions(connection: connection, output: output.asStructured)
        do throws(CommandError) { try await actions.listInconsistent(name) } catch {
            throw CommandError(errno: RadosAdministration.status, error.description)
        }
    }

    /// Shows the state of a PG, as its primary knows it.
    func query(_ name: String) async throws(CommandError) {
        let pg = try await resolve(name)
        let reply = try await send(pg, .query)
        do throws(WireError) {
            let output = Invocation.current.program.isOfCeph ? output.asStructured : output
            output.show(PGQuery(try PGReport(decoding: reply), sets: pg.erasureSets)) { $0.text }
        } catch {
            throw invalidReplyError(pg, error)
        }
    }

    /// Lists the inconsistent objects of a PG, with the errors of each copy.
    func listInconsistent(_ name: String) async throws(CommandError) {
        let pg = try await resolve(name)
        var found: [InconsistentObject] = []
        var hasMore = true
        while hasMore, found.count < ScrubLimits.inconsistent {
            let reply = try await send(pg, .listInconsistent(after: found.last?.object))
            do throws(WireError) {
                let part = try InconsistencyListing(decoding: reply)
                found += part.objects
                hasMore = part.hasMore && !part.objects.isEmpty
            } catch {
                throw invalidReplyError(pg, error)
            }
        }
        let report = InconsistencyReport(found, primary: pg.primary, epoch: pg.epoch)
        output.show(report) { $0.inconsistents.isEmpty ? "No inconsistent objects in pg \(pg.id)\n" : $0.text }
    }

    /// Lists the unfound objects of a PG, with the OSDs that may still have them.
    func listUnfound(_ name: String) async throws(CommandError) {
        let pg = try await resolve(name)
        output.show(try await fetchUnfound(in: pg)) {
            $0.objects.isEmpty ? "No unfound objects in pg \(pg.id)\n" : $0.text
        }
    }

    private func unfoundObjects(in pg: PG) async throws(CommandError) -> [UnfoundObject] {
        var found: [UnfoundObject] = []
        var hasMore = true
        while hasMore, found.count < PGLimits.missingObjects {
            let reply = try await send(pg, .listUnfound(after: found.last?.object))
            do throws(WireError) {
                let part = try UnfoundListing(decoding: reply)
                found += part.objects
                hasMore = part.hasMore && !part.objects.isEmpty
            } catch {
                throw invalidReplyError(pg, error)
            }
        }
        return found
    }

    private func fetchUnfound(in pg: PG) async throws(CommandError) -> UnfoundReport {
        let found = try await unfoundObjects(in: pg)
        var report = UnfoundReport(found, epoch: pg.epoch)
        let images = await ImageOwners.find(of: found.map(\.object), in: connection.cluster)
        for (index, unfound) in found.enumerated() {
            guard let image = images[unfound.object] else { continue }
            report.objects[index].image = image.name
            if report.objects[index].searching { continue }
            let parts = unfound.unreadable.isEmpty ? [0..<image.layout.objectSize] : unfound.unreadable.map(\.bytes)
            report.objects[index].imageExtents = parts.flatMap { image.layout.ranges(of: $0, in: image.number) }.map(
                UnfoundReport.Extent.init)
        }
        return report
    }

    /// What to do with unfound objects.
    enum Remedy: String, CaseIterable, Sendable {
        /// Restore the older versions that the primary has.
        case revert
        /// Remove them.
        case delete

        var decision: UnfoundDecision {
            switch self {
            case .revert: .revert
            case .delete: .delete
            }
        }
    }

    /// How often to retry, every half second, for objects that are in use or being searched for again. Reading bad
    /// sectors is slow.
    private static let maxAttempts = 240

    /// Marks the unfound objects of a PG as lost, in batches. Throws if an OSD that is down may still have them.
    func markUnfoundLost(_ name: String, _ remedy: Remedy, isConfirmed: Bool, _ options: PlanOptions) async throws {
        let pg = try await resolve(name)
        let objects = try await waitForBlockSearch(in: pg)
        if remedy == .delete, !isConfirmed { try await refuseToRemoveReadableData(of: objects, in: pg) }
        let down = Set(objects.flatMap(\.mightHave)).sorted().map { "osd.\($0)" }.joined(separator: ", ")
        let plan = Plan(
            "pg mark-unfound-lost \(remedy.rawValue)",
            targets: [Plan.Item("pg", id: "\(pg.id)", name: Name("\(pg.id)"))],
            losses: objects.map {
                Plan.Item("object", id: "\($0.name)@\($0.snap) \($0.need)", name: Name($0.name), $0.loss)
            },
            users: Set(objects.compactMap(\.image)).sorted().map { "image '\($0)'" },
            notes: down.isEmpty ? [] : ["The command is refused while \(down) may still have them."])
        try await options.carryOut(plan, in: connection.cluster, pool: pg.pool, output: output) {
            try await giveUp(objects, in: pg, remedy)
        }
    }

    private func giveUp(_ objects: [UnfoundReport.Object], in pg: PG, _ remedy: Remedy) async throws(CommandError) {
        var done = UnfoundOutcome(pgid: pg.id.description, decision: remedy.rawValue)
        done.recordLosses(in: objects)
        var (attempt, lost) = (0, try await recordLosses(in: pg, except: []))
        func show() async {
            output.show(done) { $0.text }
            // A header may have been among the lost objects.
            guard done.removed + done.reverted > 0, await !ImageLosses.record(lost, in: connection.cluster) else {
                return
            }
            output.printMessage("diffs may not show this loss: make the next backup of these images with --full")
        }
        while true {
            let reply = try await send(pg, .giveUpUnfound(remedy.decision))
            let counts: UnfoundCounts
            do throws(WireError) {
                counts = try done.add(UnfoundReply(decoding: reply))
            } catch {
                throw invalidReplyError(pg, error)
            }
            if let refusal = done.refusal {
                if done.removed + done.reverted > 0 { await show() }
                throw CommandError(errno: EBUSY, refusal)
            }
            guard counts.left > 0 else {
                done.recordWholeLosses(in: objects, except: done.kept > 0 ? try await fetchUnfound(in: pg).objects : [])
                return await show()
            }
            attempt = counts.removed + counts.reverted == 0 ? attempt + 1 : 0
            guard attempt > 0 else { continue }
            guard attempt < Self.maxAttempts else {
                if done.removed + done.reverted > 0 { await show() }
                throw CommandError(
                    errno: EBUSY,
                    "pg \(pg.id): \(counts.left) unfound objects are in use or being searched for again: try again")
            }
            try await Poller(every: .milliseconds(500)).wait()
            done.recordLosses(in: try await fetchUnfound(in: pg).objects)
            lost.formUnion(try await recordLosses(in: pg, except: lost))
        }
    }

    /// Tells the images of the objects that are about to be given up as a whole, and returns these objects. This comes
    /// first, so that diffs show the loss even if the command is interrupted.
    private func recordLosses(in pg: PG, except known: Set<ObjectID>) async throws(CommandError) -> Set<ObjectID> {
        let whole = try await unfoundObjects(in: pg).filter { $0.unreadable.isEmpty && $0.holders.isEmpty }
        let objects = Set(whole.map(\.object)).subtracting(known)
        _ = await ImageLosses.record(objects, in: connection.cluster)
        return objects
    }

    /// Waits until the primary has identified the unreadable blocks, and returns the unfound objects. Every block that
    /// is marked lost must be reported to the user.
    private func waitForBlockSearch(in pg: PG) async throws(CommandError) -> [UnfoundReport.Object] {
        for _ in 0..<Self.maxAttempts {
            let objects = try await fetchUnfound(in: pg).objects
            guard objects.contains(where: { $0.searching && $0.mightHave.isEmpty }) else { return objects }
            try await Poller(every: .milliseconds(500)).wait()
        }
        throw CommandError(errno: EBUSY, "pg \(pg.id) is still searching for readable blocks: try again later")
    }

    /// Throws if `delete` would remove an object as a whole although an older version or a part of it may be readable.
    private func refuseToRemoveReadableData(of objects: [UnfoundReport.Object], in pg: PG)
        async throws(CommandError)
    {
        // If a down OSD may still have an object, the primary refuses the command itself.
        guard objects.allSatisfy(\.mightHave.isEmpty) else { return }
        let outdated = objects.filter { $0.have != nil }
        if let first = outdated.first {
            throw CommandError(
                errno: EPERM,
                "pg \(pg.id): \(outdated.count) objects, such as \(first.loss ?? first.name), have an older version, "
                    + "and `delete` would remove all of their data: use `revert`, or add --yes-i-really-mean-it")
        }
        let salvages = try await connection.map().supports(.lostBlocks)
        let affected = objects.filter { object in
            guard salvages else { return object.damaged || pg.erasureSets != nil }
            return object.damagedOsd.map { $0 != pg.primary } ?? false
        }
        guard let first = affected.first else { return }
        let remedy =
            salvages
            ? "start all OSDs and wait until osd.\(first.damagedOsd ?? -1) is the primary"
            : "raise the cluster to level \(ClusterFeature.lostBlocks.level.rawValue)"
        throw CommandError(
            errno: EPERM,
            "pg \(pg.id): \(affected.count) objects, such as \(first.name), may be partly readable, and `delete` would "
                + "remove all of their data: \(remedy) to lose only the bad blocks, or add --yes-i-really-mean-it")
    }

    private struct PG {
        var id: PGID
        var pool: Name
        var primary: Int32
        var epoch: UInt32
        /// The up and acting sets of an erasure-coded PG.
        var erasureSets: (up: [Int32], acting: [Int32])?
    }

    /// The PG with this name, which must have a primary.
    private func resolve(_ name: String) async throws(CommandError) -> PG {
        guard let id = PGID(name) else {
            throw CommandError(
                errno: EINVAL, "'\(name.prefix(80))' is no placement group: give POOL-ID.NUMBER, such as 1.2f")
        }
        let administration = Administration(monitor: connection, output: output)
        let dump = try await administration.fetchPGDump()
        guard let state = dump.pgStats.first(where: { $0.pgid == id.description }) else {
            throw CommandError(errno: ENOENT, "pg \(id) does not exist: `nacre pg ls` lists those that do")
        }
        guard state.actingPrimary >= 0 else {
            throw CommandError(errno: EAGAIN, "pg \(id) \(state.reason ?? "has no OSD"), so it cannot be queried")
        }
        let pools: [Pool]
        do throws(RADOSError) { pools = try await connection.cluster.pools() } catch { throw CommandError(error) }
        guard let pool = pools.first(where: { $0.id == id.pool }) else {
            throw CommandError(errno: ENOENT, "pool \(id.pool) does not exist: `nacre pool ls` lists those that do")
        }
        return PG(
            id: id, pool: pool.name, primary: state.actingPrimary, epoch: dump.epoch,
            erasureSets: pool.erasure == nil ? nil : (state.up, state.acting))
    }

    /// Sends a command to the PG's primary, and returns the reply. Throws ETIMEDOUT if there is none.
    private func send(_ pg: PG, _ command: PGCommand) async throws(CommandError) -> Bytes {
        do {
            let reply = try await withTimeout(.seconds(Self.answerSeconds), then: .abandon) { [connection] in
                try await connection.cluster.pool(named: pg.pool).administer(command, group: pg.id.seed)
            }
            if let reply { return reply }
        } catch {
            throw CommandError(error)
        }
        throw CommandError(
            errno: ETIMEDOUT,
            "osd.\(pg.primary), the primary of pg \(pg.id), does not answer: see `nacre health detail`")
    }

    private func invalidReplyError(_ pg: PG, _ error: WireError) -> CommandError {
        CommandError(
            errno: EPROTO,
            """
            the answer of osd.\(pg.primary) cannot be read: \(error): does it run the same version as this program?
            """)
    }
}
