import Protocol

/// Follows the backlog of one job since it was last empty. Times are seconds.
package struct BacklogTrend {
    private let start: UInt64
    /// The amounts of the last minutes, oldest first.
    private var samples: [(time: UInt64, amount: UInt64)] = []
    /// The lowest amount in each of the last hours. The last hour is not over.
    private var lows: [(hour: UInt64, amount: UInt64)] = []

    private static let rateWindow: UInt64 = 300
    /// No job is late before this age, because the first rates say little.
    private static let minAge: UInt64 = 600

    package init(start: UInt64) { self.start = start }

    /// Adds a sample, and returns what follows from the trend. The job should end within `deadline` of its start.
    package mutating func update(_ backlog: Backlog, now: UInt64, deadline: UInt64) -> Backlog {
        var backlog = backlog
        let (amount, age) = (backlog.amount, now - start)
        samples.removeAll { $0.time + Self.rateWindow < now }
        samples.append((now, amount))
        if let peak = samples.max(by: { $0.amount < $1.amount }), peak.amount > amount {
            let seconds = Double(amount) * Double(now - peak.time) / Double(peak.amount - amount)
            backlog.secondsLeft = UInt64(min(seconds.rounded(.up), 1e12))
        }
        backlog.isLate = age >= Self.minAge && age + (backlog.secondsLeft ?? age) > deadline
        backlog.keepsGrowing = recordLow(amount, in: age / 3600)
        return backlog
    }

    /// Returns true if the lows have risen from hour to hour. So bursts do not count.
    private mutating func recordLow(_ amount: UInt64, in hour: UInt64) -> Bool {
        if lows.last?.hour != hour { lows = lows.suffix(Backlog.growthHours + 1) + [(hour, amount)] }
        lows[lows.count - 1].amount = min(lows[lows.count - 1].amount, amount)
        let past = lows.dropLast().map(\.amount)
        return past.count > Backlog.growthHours && zip(past, past.dropFirst()).allSatisfy(<)
            && amount >= past[past.count - 1]
    }
}
