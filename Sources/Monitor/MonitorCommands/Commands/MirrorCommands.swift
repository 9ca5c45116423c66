import ClusterMap
import Glibc
import Sites
import Wire

/// `mirror …`: the requests of mirrors to their monitors. `Voter` answers them.
enum MirrorCommands {
    static var handlers: [String: any CommandHandler.Type] {
        MirrorRequest.Command.allCases.reduce(into: [:]) { handlers, command in
            handlers[command.rawValue] = if command.isRead { Query.self } else { Change.self }
        }
    }

    private struct Query: QueryHandler {
        let call: Call

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try call.run(view.map, view.records).result
        }
    }

    private struct Change: ChangeHandler {
        let call: Call

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.mirroring)
            let (result, voter) = try call.run(draft.map, draft.records)
            for (key, value) in voter.changes {
                try draft.requireRoomForRecord(for: Bytes(key), value.map { _ in "" })
                draft.setRecord(Bytes(key), to: value)
            }
            return result
        }
    }

    /// A call of the voter. The words of the command say which request the input has.
    private struct Call: CommandArguments {
        struct Words: ArgumentValue, Decodable {
            let text: String

            static func decoded(from argument: ReceivedArgument) -> Self {
                Self(text: CommandTable.fullCommand(argument.request.words))
            }
            func encoded(as field: WireField) -> String? { nil }
        }

        let words: Words
        let input: CommandInput
        let target: PoolReference

        func run(_ map: OSDMap, _ records: MonitorRecords) throws(CommandFailure) -> (
            result: CommandResult, voter: Voter
        ) {
            guard let command = MirrorRequest.Command(rawValue: words.text),
                let request = try? MirrorRequest(command, input: input.bytes)
            else {
                throw CommandFailure(EINVAL, "the request cannot be read: use 'nacre rbd mirror'")
            }
            let pool = command.needsPool ? try target.existing(in: map) : nil
            // Writers of a pool without a link need no vote. But a rebuild has lost the links of its pools, and the other
            // site may have been promoted since.
            if command == .voters, let pool, records.isBeforeRebuild(pool.created),
                records[Bytes("mirror-link/\(pool.id.rawValue)")] == nil
            {
                throw CommandFailure(
                    ENOTCONN, "the monitors were rebuilt: create a token at the other site, and import it here")
            }
            var voter = Voter(Records(records), pool: pool?.id)
            do { return (CommandResult(output: try voter.answer(request)), voter) } catch {
                throw CommandFailure(error.errno, Text.clean(error.message))
            }
        }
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
