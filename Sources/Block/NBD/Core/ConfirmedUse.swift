/// Until when a client is known to have used its connection, by the numbers of `RecentChanges`.
///
/// Linux answers data for a socket that was shut down with a reset. So if a reply's byte is acknowledged, the connection
/// was in use when that byte was sent.
struct ConfirmedUse {
    private static let mostMarks = 32

    /// Nil if nothing is known.
    private(set) var confirmed: Int?
    /// The positions of unacknowledged bytes, and the newest change when each was sent. Oldest first.
    private var marks: [(byte: Int, change: Int)] = []

    init(since change: Int?) { confirmed = change }

    func isConfirmed(after change: Int) -> Bool { confirmed ?? -1 >= change }

    /// The byte at this position is being sent.
    mutating func sending(byte: Int, after change: Int) {
        guard change > marks.last?.change ?? confirmed ?? -1 else { return }
        if marks.count == Self.mostMarks { marks.removeFirst(Self.mostMarks / 2) }
        marks.append((byte, change))
    }

    /// The client's system has acknowledged this many bytes.
    mutating func acknowledged(bytes: Int) {
        guard let last = marks.lastIndex(where: { $0.byte < bytes }) else { return }
        confirmed = marks[last].change
        marks.removeFirst(last + 1)
    }
}
