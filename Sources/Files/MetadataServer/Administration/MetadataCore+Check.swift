import FileFormat
import Glibc
import Reports

extension MetadataCore {
    /// After this time, the command returns its progress with EINPROGRESS. The caller then sends it again.
    private static let checkWait: UInt64 = 15_000

    func executeCheck(_ id: UInt64, _ options: ConsistencyCheck.Options) {
        if let running = commands.check, running.options != options, !running.isFinished {
            return finishCommand(id, nil, FileError(EBUSY, "another check is running: try again later"))
        }
        let check = commands.check.flatMap { $0.options == options ? $0 : nil } ?? beginCheck(options)
        check.commands.insert(id)
        if check.isFinished { return deliverCheckResult(check) }
        after(milliseconds: Self.checkWait) { [self] in
            if check.commands.remove(id) != nil {
                finishCommand(id, nil, FileError(EINPROGRESS, "\(check.findings.inodes) inodes are checked"))
            }
        }
    }

    private func beginCheck(_ options: ConsistencyCheck.Options) -> ConsistencyCheck {
        let check = ConsistencyCheck(self, options)
        commands.check = check
        check.run { [self] in
            damage =
                check.damagedRows == 0 ? [] : ["`fs check` has found \(check.damagedRows) problem(s) at rank \(rank)"]
            if !check.commands.isEmpty { return deliverCheckResult(check) }
            // No command is waiting. Keep the result briefly, in case the caller is about to ask again.
            after(milliseconds: 5000) { [self] in if commands.check === check { commands.check = nil } }
        }
        return check
    }

    private func deliverCheckResult(_ check: ConsistencyCheck) {
        let advice =
            if !failedRanks.isEmpty { "start a server for each rank" } else if check.options.listsData {
                "--repair corrects rows, and `rados rm` removes objects"
            } else if check.options.repairs {
                "run it again, since files that were in use are not repaired"
            } else { "run it with --repair" }
        let error =
            check.unrepaired == 0
            ? nil : FileError(EUCLEAN, "the check has left \(check.unrepaired) problem(s): \(advice)")
        for id in check.commands.sorted() { finishCommand(id, check.report, error) }
        (check.commands, commands.check) = ([], nil)
    }
}

extension ConsistencyCheck {
    fileprivate var unrepaired: Int { findings.found - findings.repaired }
}
