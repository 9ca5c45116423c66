import RADOS
import RBD
import Reports
import Wire

extension Cluster {
    /// The schedules that the monitors keep.
    package func backupScheduleRecords() async throws -> [BackupScheduleRecord] {
        try await fetchReport("backup schedule ls")
    }

    package func backupSchedule(_ record: BackupScheduleRecord, among all: [BackupScheduleRecord]) async throws
        -> BackupSchedule
    {
        try BackupSchedule(record, among: all, in: try await images(in: PoolSpec(pool: record.pool)).store)
    }

    func fetchReport<Reply: Report>(_ commandLine: String, _ arguments: [String: String] = [:]) async throws -> Reply {
        try Reply(json: try await fetchOutput(commandLine, arguments))
    }

    func fetchOutput(_ commandLine: String, _ arguments: [String: String]) async throws -> Bytes {
        let reply = try await command(commandLine.split(separator: " ").map(String.init), arguments: arguments)
        guard reply.errno == 0 else { throw RBDError(errno: reply.errno, reply.message) }
        return reply.output
    }
}
