import Wire

/// The delay and the packet loss from one process to another. TCP turns loss into delay.
package struct LinkQuality: Equatable {
    var delayMicroseconds: UInt64
    /// Less than 100.
    var lossPercent: Int

    package init(delayMicroseconds: UInt64 = 0, lossPercent: Int = 0) {
        (self.delayMicroseconds, self.lossPercent) = (delayMicroseconds, lossPercent)
    }

    /// Linux's shortest retransmission timeout. It doubles with each attempt.
    static let retransmissionMicroseconds: UInt64 = 204_000

    /// How often a segment is lost before it arrives.
    func losses(using random: inout SeededGenerator) -> Int {
        var count = 0
        while lossPercent > 0, count < 8, Int.random(in: 0..<100, using: &random) < lossPercent { count += 1 }
        return count
    }

    /// The time that this link adds to a segment that is lost so many times.
    func microseconds(afterLosses count: Int) -> UInt64 {
        delayMicroseconds + Self.retransmissionMicroseconds * (1 << UInt64(count) - 1)
    }
}
