import ArgumentParser
import CommandSupport
import RADOS
import RBD

/// A group of schedule commands. Trash purges, snapshots, mirror snapshots and backups all have the same four
/// subcommands. The protocols in this file name them, parse their common arguments, and connect to the cluster.
package protocol ScheduleCommand: AsyncParsableCommand {
    associatedtype Add: AddScheduleCommand
    associatedtype List: ListSchedulesCommand
    associatedtype Remove: RemoveScheduleCommand
    associatedtype Status: ScheduleStatusCommand
}

extension ScheduleCommand {
    package static var subcommands: [any ParsableCommand.Type] { [Add.self, List.self, Remove.self, Status.self] }
}

/// A subcommand of a `ScheduleCommand`. Invalid arguments fail before it connects.
package protocol ScheduleSubcommand: AsyncParsableCommand {
    associatedtype Selector: ScheduleSelector
    associatedtype Request

    static var abstract: String { get }
    var target: Selector { get }
    var clientOptions: ClientOptions { get }

    /// Parses the arguments.
    func request() throws -> Request
    func run(_ request: Request, in cluster: Cluster) async throws
}

extension ScheduleSubcommand {
    package func run() async throws {
        let request = try request()
        try await clientOptions.rbd { try await run(request, in: $0) }
    }
}

package protocol AddScheduleCommand: ScheduleSubcommand {
    var interval: String { get }
    var startTime: String? { get }
}

extension AddScheduleCommand {
    package static var configuration: CommandConfiguration {
        CommandConfiguration(commandName: "add", abstract: abstract)
    }

    package var schedule: Schedule { get throws(CommandError) { try Schedule(typed: interval, startTime) } }
}

package protocol ListSchedulesCommand: ScheduleSubcommand where Request == ScheduleTarget? {}

extension ListSchedulesCommand {
    package static var configuration: CommandConfiguration {
        CommandConfiguration(commandName: "ls", abstract: abstract, aliases: ["list"])
    }

    package static var abstract: String { "Show schedules: all unless something is named." }
    package func request() throws -> ScheduleTarget? { try target.scope }
}

package protocol RemoveScheduleCommand: ScheduleSubcommand {}

extension RemoveScheduleCommand {
    package static var configuration: CommandConfiguration {
        CommandConfiguration(commandName: "rm", abstract: abstract, aliases: ["remove"])
    }
}

package protocol ScheduleStatusCommand: ScheduleSubcommand where Request == ScheduleTarget? {}

extension ScheduleStatusCommand {
    package static var configuration: CommandConfiguration {
        CommandConfiguration(commandName: "status", abstract: abstract)
    }

    package func request() throws -> ScheduleTarget? { try target.scope }
}

extension ArgumentHelp {
    package static var scheduleInterval: Self { "How often: minutes, hours, days or weeks, as in 30m, 12h, 1d or 1w." }
    static var intervalToRemove: Self { "The schedule's interval. Default: all schedules." }
}

extension Schedule {
    /// Parses a schedule. Throws EINVAL.
    package init(typed interval: String, _ start: String?) throws(CommandError) {
        do throws(RBDError) { try self.init(interval: interval, start: start) } catch { throw CommandError(error) }
    }
}

extension Retention {
    /// Parses a retention policy. Throws EINVAL.
    package init(typed text: String) throws(CommandError) {
        do throws(RBDError) { try self.init(parsing: text) } catch { throw CommandError(error) }
    }
}

extension Cluster {
    /// Changes schedules, and reports them to the monitors, which warn if no gateway runs them.
    func changeSchedules(in poolSpec: PoolSpec, _ body: (Images) async throws -> Void) async throws {
        try await body(try await images(in: poolSpec))
        // A key that is restricted to one namespace cannot report schedules, so the gateways do it.
        try? await reportSchedules(of: poolSpec.pool)
    }
}
