import FileFormat
import FileStore
import Glibc
import Reports
import Wire

/// The commands that the monitors have passed on.
struct CommandState {
    /// Those that wait for the end of a takeover.
    var early: [MetadataBeacon.Command] = []
    var running: Set<UInt64> = []
    /// The results that the monitors have not confirmed.
    var results: [MetadataBeacon.CommandResult] = []
    /// The ids of the last commands. A reply to an older beacon may bring one again.
    var recent: [UInt64] = []
    var check: Check?
}

extension MetadataCore {
    package func execute(_ command: MetadataBeacon.Command) {
        guard !commands.running.contains(command.id), !commands.recent.contains(command.id) else { return }
        commands.running.insert(command.id)
        commands.recent = commands.recent.suffix(255) + [command.id]
        // These help to end a takeover.
        let isUrgent =
            state == .reconnect && (command.words.hasPrefix("fs client ") || command.words == RankCall.clients.rawValue)
        if state == .active || isUrgent { dispatch(command) } else { commands.early.append(command) }
    }

    func resumeCommands() {
        for command in commands.early { dispatch(command) }
        commands.early = []
    }

    private func dispatch(_ command: MetadataBeacon.Command) {
        let (words, arguments) = (command.words, command.arguments)
        let answer: Answer = { [self] in finish(command.id, $0, $1) }
        switch (words, RankCall(rawValue: words)) {
        case ("fs check", _): check(command.id, Check.Options(arguments))
        case ("fs client ls", _): listClients(then: answer)
        case ("fs client evict", _): evictClient(arguments["id"] ?? "", then: answer)
        case ("fs subvolume evict", _):
            execute("fs subvolume getpath", arguments) { [self] path, error in
                guard error == nil, let path else { return answer(nil, error) }
                evictClients(of: "client.\(arguments["auth_id"] ?? "")", mounting: path.text, then: answer)
            }
        case (_, .clients): answer(CephReport(encoding: clientSummaries), nil)
        case (_, .subvolumes): summarizeSubvolumes(arguments, then: answer)
        case (_, .survey): survey(Int(arguments["sender"] ?? "") ?? 0) { answer(nil, nil) }
        case (_, let stage?) where stage != .record:
            guard let placement = try? Placement(json: Bytes(arguments["placement"] ?? "")) else {
                return answer(nil, FileError(EINVAL, "the placement cannot be read"))
            }
            transfer(stage, placement, then: answer)
        default:
            execute(words, arguments) { report, error in
                let isForced = error?.errno == ENOENT && words.hasSuffix(" rm") && arguments["force"] != nil
                answer(report, isForced ? nil : error)
            }
        }
    }

    private func summarizeSubvolumes(_ arguments: [String: String], then answer: @escaping Answer) {
        var report: CephReport?
        perform { [self] _ in
            if let quotas = try GroupQuota.list(in: arguments) { try tree.replaceGroupQuotas(with: quotas) }
            tree.updateGroupLimits()
            report = CephReport(encoding: try SubvolumeSummaries(of: tree))
        } then: {
            answer(report, $0)
        }
    }

    /// Executes a command about subvolumes. `source` is the record of a clone's source that another rank has.
    private func execute(
        _ words: String, _ arguments: [String: String], source: Subvolume? = nil, then answer: @escaping Answer
    ) {
        var outcome = SubvolumeCommand.Outcome.done(nil)
        perform { [self] operation in
            outcome = try SubvolumeCommand(core: self, arguments: arguments, operation: operation, source: source)
                .execute(words)
        } then: { [self] error in
            guard error == nil else { return answer(nil, error) }
            tree.updateGroupLimits()
            switch outcome {
            case .done(let report): answer(report, nil)
            case .moving(let id, let destination): finishMove(of: id, to: destination, then: answer)
            case .elsewhere(let placement) where words == SubvolumeCommand.cloneWords:
                pass(RankCall.record.rawValue, arguments, to: placement) { [self] result in
                    switch result.decoded(Subvolume.self) {
                    case .success(let record): execute(words, arguments, source: record, then: answer)
                    case .failure(let error): answer(nil, error)
                    }
                }
            case .elsewhere(let placement):
                pass(words, arguments, to: placement) { [self] result in
                    guard SubvolumeCommand.summaryChanges.contains(words) else {
                        return answer(result.report, result.error)
                    }
                    survey(placement.rank) { answer(result.report, result.error) }
                }
            }
        }
    }

    private func pass(
        _ words: String, _ arguments: [String: String], to placement: Placement,
        then done: @escaping (MetadataBeacon.CommandResult) -> Void
    ) {
        placing.commands[placement.id, default: 0] += 1
        call(rank: placement.rank, words, arguments) { [self] result in
            placing.commands[placement.id] = placing.commands[placement.id].flatMap { $0 > 1 ? $0 - 1 : nil }
            done(result)
        }
    }

    private func finishMove(of id: UInt32, to destination: Int, then answer: @escaping Answer) {
        perform { [self] operation in
            try awaitMove(of: id, operation)
            guard tree.placements[id]?.rank ?? 0 != destination, let error = placing.obstacles[id]?.error else {
                return
            }
            throw FileError(error.errno, "the subvolume cannot move: \(error)")
        } then: {
            answer(nil, $0)
        }
    }

    func finish(_ id: UInt64, _ report: CephReport?, _ error: FileError? = nil) {
        let message = error.map { $0.description.isEmpty ? String(cString: strerror($0.errno)) : $0.description } ?? ""
        store.whenDurable { [self] in
            commands.running.remove(id)
            commands.results.append(
                .init(
                    id: id, errno: error?.errno ?? 0, message: message,
                    report: report ?? CephReport(JSONText(json: ""), text: "")))
            environment.requestBeacon()
        }
    }
}
