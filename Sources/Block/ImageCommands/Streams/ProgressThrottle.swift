import RBD
import Synchronization

/// Reports progress only when the percentage has changed, and not for every piece.
final class ProgressThrottle: Sendable {
    private let report: Progress
    private let last = Mutex<UInt64?>(nil)

    init(_ report: @escaping Progress) { self.report = report }

    func update(_ done: UInt64, _ total: UInt64) {
        // Sizes can be up to 2^62.
        let percent = done / max(1, total / 100)
        let isNew = last.withLock { last in
            defer { last = percent }
            return last != percent
        }
        if isNew { report(done / 128, total / 128) }
    }
}
