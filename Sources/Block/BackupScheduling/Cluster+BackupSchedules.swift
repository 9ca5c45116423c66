import RADOS
import RBD
import Reports
import Wire

extension Cluster {
    /// The schedules that the monitors keep.
    package func backupScheduleRecords() async throws -> [BackupScheduleRecord] {
        try await report("backup schedule ls")
    }

    package func backupSchedule(_ record: BackupScheduleRecord, among all: [BackupScheduleRecord]) async throws
        -> BackupSchedule
    {
        try BackupSchedule(record, among: all, in: try await images(in: PoolSpec(pool: record.pool)))
    }

    func report<Answer: Report>(_ words: String, _ arguments: [String: String] = [:]) async throws -> Answer {
        let reply = try await command(words.split(separator: " ").map(String.init), arguments: arguments)
        guard reply.errno == 0 else { throw RBDError(errno: reply.errno, reply.message) }
        return try Answer(json: reply.output)
    }
}
