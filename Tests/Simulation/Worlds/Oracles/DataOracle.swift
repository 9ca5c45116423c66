import Glibc
import Scenarios

/// Judges the answers that machines get: their bytes, the identity of their disks, and errors without a reason.
final class DataOracle: RequestObserver {
    private let run: Circumstances
    /// By stamp.
    private var writes: [UInt64: (request: Request, machine: Machine)] = [:]
    private let writers: WriterOracle
    private(set) var completedRequests = 0

    init(_ run: Circumstances) { (self.run, writers) = (run, WriterOracle(run)) }

    func began(_ request: Request, at machine: Machine) {
        guard let change = request.change else { return machine.disk.history.beginRead(at: request.moment) }
        machine.disk.history.write(request.stamp, to: request.blocks, by: change)
        writes[UInt64(request.moment)] = (request, machine)
        writers.began(change, at: machine)
    }

    func ended(_ request: Request, at machine: Machine, _ result: Request.Result) {
        let moment = run.site.moments.next()
        if let change = request.change { writers.ended(change, at: machine, result, moment: moment) }
        switch result {
        case .done(let bytes):
            completedRequests += 1
            request.change?.acknowledge(at: moment)
            if request.kind == .read { check(bytes, of: request, at: machine, until: moment) }
        case .failed, .lost:
            if case .failed(let errno) = result {
                checkError(errno, of: request, at: machine)
            } else {
                checkLoss(at: machine)
            }
            // Only a takeover keeps an abandoned change from arriving late.
            if !machine.disk.mayBeShared { request.change?.abandon(at: moment) }
        }
        machine.disk.history.endRead(thatBegan: request.moment)
        run.site.trace(
            "\(machine.spec.name): \(request.kind) \(request.blocks) #\(request.moment) of \(request.startTime): \(Self.text(result, of: request))"
        )
    }

    private static func text(_ result: Request.Result, of request: Request) -> String {
        guard case .done(let bytes) = result else { return "\(result)" }
        return request.kind == .read ? "\(request.stamps(in: bytes).prefix(8))" : "done"
    }

    // MARK: Bytes

    private func check(_ bytes: [UInt8], of request: Request, at machine: Machine, until moment: Int) {
        guard !run.mayHaveLostData else { return }
        for (block, stamp) in zip(request.blocks, request.stamps(in: bytes)) {
            guard let allowed = machine.disk.history.check(stamp, in: block, readFrom: request.moment, to: moment)
            else { continue }
            let (oracle, symptom) = diagnose(stamp, in: block, of: machine, readAt: request.startTime)
            run.report(oracle, symptom, "\(machine.name) has read \(stamp) from block \(block), not one of \(allowed)")
        }
    }

    private func diagnose(_ stamp: UInt64, in block: Int, of machine: Machine, readAt time: UInt64) -> (
        Finding.Oracle, String
    ) {
        let disk = machine.disk
        if disk.wasRenamed, disk.image?.wasMigrated == true {
            return (.identity, "a renamed snapshot changes its content in a migration")
        }
        guard stamp != .max else { return (.bytes, "a block is torn or misplaced") }
        // Zeros do not say which change has left them.
        let sources =
            stamp != 0
            ? writes[stamp].map { [$0] } ?? []
            : writes.values.filter {
                $0.request.kind != .write && $0.machine.disk === disk && $0.request.blocks.contains(block)
            }
        if stamp != 0, !sources.contains(where: { write in disk.withImage.contains { $0 === write.machine.disk } }),
            disk.isPlain
        {
            return (.identity, "a read returns data that was written to another disk")
        }
        if sources.contains(where: { $0.request.wasRepeated && $0.machine.spec.client == .nbd }) {
            return (.bytes, "a change that Linux has repeated on another NBD connection replaces a later one")
        }
        if sources.contains(where: { $0.request.wasHandedOver && $0.request.wasOverlapped }) {
            return (.bytes, "a handover puts a change over a later one that overlaps it")
        }
        // That known failure must not hide a loss.
        if !run.isEnding,
            run.faults.periods(withEffectSince: time).contains(where: { $0.fault.kind == .duplicateAddress })
        {
            return (.bytes, Self.staleRead)
        }
        if let write = sources.first(where: \.request.wasRepeated) {
            return (
                .bytes, "a change that a machine with \(write.machine.spec.client) has repeated replaces a later one"
            )
        }
        return (.bytes, disk.image == nil ? "no write explains a read" : "no write explains a read of a snapshot")
    }

    private static let staleRead = "a read returns old data after another machine has taken a host's address"

    /// The histories of the object clients can be checked only at the end.
    func checkObjects() {
        // Their model has no error for a client on the blocklist.
        guard !run.mayHaveLostData, !run.hasBlocklistedHost, let reply = run.site.cluster.wrongReplies.first else {
            return
        }
        run.report(
            .bytes, run.hasOccurred(.duplicateAddress) ? Self.staleRead : "no order explains the replies for an object",
            reply)
    }

    // MARK: Errors

    private func checkLoss(at machine: Machine) {
        guard !machine.isStopped, !run.isDisrupted, !run.mayLackSpace, !writers.mayBeDisplaced(machine),
            !machine.mayFail,
            run.faults.periods(withEffectSince: machine.startTime).allSatisfy({ $0.fault.kind == .handover })
        else { return }
        run.report(
            .identity, "a machine loses its disk without a fault", "\(machine.name): \(machine.driver.failure ?? "")")
    }

    private func checkError(_ errno: Int32, of request: Request, at machine: Machine) {
        let disk = machine.disk
        guard !run.isDisrupted, !machine.mayFail, !(errno == ENOSPC && run.mayLackSpace),
            !(writers.mayBeDisplaced(machine) && WriterOracle.isRefusal(errno))
        else { return }
        let detail = "\(request.kind) of \(request.blocks) at \(machine.name)"
        if disk.wasRenamed, disk.image?.wasMigrated == true {
            run.report(.identity, "a renamed snapshot cannot be read after a migration", detail)
        } else {
            let cause = disk.withImage.contains(where: \.wasMigrated) ? " after a migration" : ""
            run.report(.liveness, "a request fails with errno \(errno)\(cause)", detail)
        }
    }
}
