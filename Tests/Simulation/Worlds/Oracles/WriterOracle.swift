import Glibc
import Scenarios

/// Judges which machine may write: a displaced or detached one stays out, and the last newcomer gets in.
final class WriterOracle {
    /// After so many seconds without a connection, a plain client of NBD counts as a new one.
    private static let barSeconds: UInt64 = 600

    /// What one machine has done to its disk, by moments.
    private final class Writer {
        let machine: Machine
        let firstChange: Int
        var firstAcknowledgement: Int?
        /// In the seconds of the hosts' clocks.
        var lastAcknowledgementTime: UInt64 = 0
        /// When a change last ended that may have taken the disk over. A lost one may still arrive.
        var lastClaim = 0

        init(_ machine: Machine, firstChange: Int) { (self.machine, self.firstChange) = (machine, firstChange) }
    }

    private let run: Circumstances
    private var writers: [Writer] = []
    /// For each disk, its last writer, and the first acknowledgement of its turn.
    private var owners: [ObjectIdentifier: (writer: Writer, since: Int)] = [:]

    init(_ run: Circumstances) { self.run = run }

    private func writer(_ machine: Machine) -> Writer? { writers.last { $0.machine === machine } }

    func began(_ change: Change, at machine: Machine) {
        if writer(machine) == nil { writers.append(Writer(machine, firstChange: change.began)) }
        if machine.attachment?.removal != nil { change.isRefused = true }
    }

    func ended(_ change: Change, at machine: Machine, _ result: Request.Result, moment: Int) {
        guard let writer = writer(machine) else { return }
        switch result {
        case .done:
            check(change, of: writer, acknowledgedAt: moment)
            writer.firstAcknowledgement = writer.firstAcknowledgement ?? moment
            (writer.lastAcknowledgementTime, writer.lastClaim) = (run.site.wallSeconds, max(writer.lastClaim, moment))
        case .failed(let errno) where Self.isRefusal(errno) && writer.firstAcknowledgement != nil: break
        case .failed: writer.lastClaim = max(writer.lastClaim, moment)
        case .lost: writer.lastClaim = .max
        }
    }

    static func isRefusal(_ errno: Int32) -> Bool { errno == EPERM || errno == ESHUTDOWN }

    private func check(_ change: Change, of writer: Writer, acknowledgedAt moment: Int) {
        let machine = writer.machine, disk = machine.disk
        if change.isRefused { run.report(.identity, "a write succeeds after its attachment was removed", machine.name) }
        let owner = owners[ObjectIdentifier(disk)]
        guard owner.map({ $0.writer !== writer && $0.since < change.began }) ?? true else { return }
        owners[ObjectIdentifier(disk)] = (writer, moment)
        // The owner has displaced this machine for certain if it had not written before this one.
        guard let other = owner?.writer, let first = writer.firstAcknowledgement, first < other.firstChange,
            !disk.mayBeShared, !disk.mayFail, !mayReturn(writer, after: other.machine)
        else { return }
        guard machine.isTwin(of: other.machine) else {
            return run.report(
                .identity, "a displaced machine with \(machine.spec.client) writes again",
                "\(machine.name) after \(other.machine.name)")
        }
        // Nothing tells them apart, so health must warn.
        machine.returns.append(run.now)
    }

    private func mayReturn(_ writer: Writer, after owner: Machine) -> Bool {
        guard writer.machine.spec.client != .device else { return false }
        return !owner.isRunning || run.hasOccurred(.wrongClock)
            || writer.lastAcknowledgementTime + Self.barSeconds <= run.site.wallSeconds
    }

    /// True if another machine may have taken the disk over since this one first wrote, or if it lacks an attachment.
    func mayBeDisplaced(_ machine: Machine) -> Bool {
        let since = writer(machine)?.firstChange ?? 0
        return machine.disk.hasAttachments && machine.attachment == nil
            || writers.contains { other in
                other.machine !== machine && other.machine.disk === machine.disk
                    && (other.lastClaim > since || other.machine.pending.contains { $0.change != nil })
            }
    }
}
