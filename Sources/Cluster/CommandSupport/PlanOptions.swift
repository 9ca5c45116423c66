import ArgumentParser
import Glibc
import RADOS
import Reports
import Wire

/// The options of every destructive command.
///
/// Such a command first finds its targets and makes a `Plan`, and changes nothing meanwhile. If it would be refused, it
/// throws the refusal there. It then calls `carryOut` with a step that names the targets by their ids.
package struct PlanOptions: ParsableArguments {
    package init() {}

    @Flag(help: "Show what would be lost and what would stop, and change nothing.")
    package var dryRun = false
    @Option(
        name: .customLong("plan"),
        help: ArgumentHelp("Fail unless the targets and losses are still those of this plan.", valueName: "digest"))
    package var expectedDigest: String?

    /// Prints the plan, or logs it and runs `step`. Without a `cluster`, nothing is logged: for a command that works
    /// without monitors, or that is harmless with the given arguments.
    package func carryOut(
        _ plan: Plan, in cluster: Cluster?, pool: Name? = nil, output: Output, _ step: () async throws -> Void
    ) async throws {
        guard try admits(plan, output: output) else { return }
        await cluster?.log(AuditedStep(plan, pool: pool))
        do { try await step() } catch {
            await cluster?.log(AuditedStep(plan, pool: pool, failure: Text.truncated(CommandError(error).description)))
            throw error
        }
    }

    /// For a command that the monitors plan and log. Returns what to send it with; nil after a dry run.
    package func admitting(
        _ command: String, _ arguments: [String: String], to monitors: Administration, output: Output
    )
        async throws(CommandError) -> Administration?
    {
        guard dryRun else { return monitors.expecting(expectedDigest) }
        _ = try admits(try await monitors.plan(of: command, arguments), output: output)
        return nil
    }

    /// Whether the command goes on. A dry run prints the plan instead. Throws ESTALE if another plan was expected.
    package func admits(_ plan: Plan, output: Output) throws(CommandError) -> Bool {
        if let mismatch = plan.mismatch(with: expectedDigest) { throw CommandError(errno: ESTALE, mismatch) }
        if dryRun { output.show(plan, as: XMLNames("plan"), plain: \.text) }
        return !dryRun
    }
}

extension Cluster {
    /// A log that cannot be written must not keep an administrator from freeing space, so this only warns.
    package func log(_ step: AuditedStep) async {
        do throws(CommandError) {
            let connection = ClusterConnection(cluster: self)
            guard try await connection.map().supports(.auditedSteps) else { return }
            try await connection.silent.send(AuditedStep.command, [:], input: step.json())
        } catch {
            Notice.printMessage("this step is missing in the audit log: \(error)")
        }
    }
}
