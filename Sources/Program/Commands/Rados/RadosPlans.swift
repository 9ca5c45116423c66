import CommandSupport
import Glibc
import Protocol
import RADOS
import Reports
import Storage
import Wire

/// A command of `rados` that removes what objects hold.
protocol DestructiveRadosCommand: RadosPoolCommand {
    var planOptions: PlanOptions { get }
    /// Throws the command's refusal.
    func losses(in rados: RadosAdministration) async throws -> [Plan.Item]
    func perform(in rados: RadosAdministration) async throws
}

extension DestructiveRadosCommand {
    func run(in rados: RadosAdministration) async throws {
        try await rados.carryOut(Self._commandName, losing: try await losses(in: rados), planOptions) {
            try await perform(in: $0)
        }
    }
}

extension RadosAdministration {
    /// `step` gets the pool of the plan, whichever has its name by then.
    func carryOut(
        _ command: String, losing losses: [Plan.Item], _ options: PlanOptions,
        _ step: (RadosAdministration) async throws -> Void
    ) async throws {
        var pinned = self
        let id = try await openPool().id
        pinned.poolID = id
        let plan = Plan("rados \(command)", targets: [Plan.Item("pool", id: "\(id)", name: poolName)], losses: losses)
        try await options.carryOut(plan, in: cluster, pool: poolName, output: output) { try await step(pinned) }
    }

    /// Nil if the object does not exist. A key that may only write, or a damaged object, gives the largest size.
    func size(of object: String, for doing: String) async throws(CommandError) -> UInt64? {
        try await run(doing, object) { pool, name in
            do {
                return try ObjectStatus(decoding: try await pool.perform([.stat], on: name).first ?? .empty).size
            } catch let error as RADOSError where error.isAnswer {
                return error.errno == ENOENT ? nil : StorageLimits.objectSize
            }
        }
    }

    /// The objects before the first one that does not exist, at which the command stops.
    func items(_ kind: String, of objects: [String], for doing: String) async throws(CommandError) -> [Plan.Item] {
        var items: [Plan.Item] = []
        for object in objects {
            guard try await size(of: object, for: doing) != nil else { break }
            items.append(item(kind, of: object))
        }
        return items
    }

    /// An object, or the part of it that `kind` names.
    func item(_ kind: String, of object: String, _ detail: String? = nil) -> Plan.Item {
        let name = namespace.isEmpty ? object : "\(namespace)/\(object)"
        return Plan.Item(kind, id: name, name: Name(name), detail)
    }
}
