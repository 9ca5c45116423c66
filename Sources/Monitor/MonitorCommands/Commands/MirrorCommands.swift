import ClusterMap
import Glibc
import Sites
import Wire

/// `mirror …`: the requests of mirrors to their monitors. `Voter` answers them.
enum MirrorCommands {
    static var functions: [String: CommandTable.Function] {
        Dictionary(
            uniqueKeysWithValues: MirrorRequest.Command.allCases.map { command in
                let function: CommandTable.Function =
                    if command.isRead {
                        .read { view, arguments throws(CommandFailure) in
                            try runVoter(command, arguments, view.map, view.records).result
                        }
                    } else {
                        .change { draft, _, arguments throws(CommandFailure) in
                            try executeChange(command, arguments, &draft)
                        }
                    }
                return (command.rawValue, function)
            })
    }

    private static func executeChange(
        _ command: MirrorRequest.Command, _ arguments: CommandArguments, _ draft: inout MapDraft
    ) throws(CommandFailure) -> CommandResult {
        try draft.require(.mirroring)
        let (result, voter) = try runVoter(command, arguments, draft.map, draft.records)
        for (key, value) in voter.changes {
            try draft.requireRoomForRecord(for: Bytes(key), value.map { _ in "" })
            draft.setRecord(Bytes(key), to: value)
        }
        return result
    }

    private static func runVoter(
        _ command: MirrorRequest.Command, _ arguments: CommandArguments, _ map: OSDMap, _ records: MonitorRecords
    ) throws(CommandFailure) -> (result: CommandResult, voter: Voter) {
        guard let request = try? MirrorRequest(command, input: arguments.input) else {
            throw CommandFailure(EINVAL, "the request cannot be read: use 'nacre rbd mirror'")
        }
        var voter = Voter(Records(records), pool: command.needsPool ? try arguments.pool(in: map).id : nil)
        var result = CommandResult("")
        do { result.output = try voter.answer(request) } catch {
            throw CommandFailure(error.errno, Text.clean(error.message))
        }
        return (result, voter)
    }

    /// Removes the records of a pool that is deleted.
    static func forget(_ pool: PoolID, in draft: inout MapDraft) {
        var voter = Voter(Records(draft.records), pool: pool)
        voter.forgetPool()
        for (key, value) in voter.changes { draft.setRecord(Bytes(key), to: value) }
    }

    private struct Records: VoterRecords {
        let records: MonitorRecords

        init(_ records: MonitorRecords) { self.records = records }

        func value(_ key: String) -> Bytes? { records[Bytes(key)] }

        func values(under prefix: String) -> [(key: String, value: Bytes)] {
            records.withPrefix(Bytes(prefix)).map { (prefix + String($0.key), $0.value) }
        }
    }
}
