import Glibc
import Simulation

/// A machine's name, address and clocks.
package final class SimulatedHost {
    package let name: String
    package let address: String
    /// By how many thousandths its clocks are fast.
    private let drift: Int
    private let events: EventQueue
    /// How many seconds its time of day is ahead.
    package var clockError: Int64 = 0
    /// Whether its threads seem to use all their processor time.
    package var isBusy = false
    /// The bytes that a socket buffers in each direction.
    package var socketBytes = 1 << 20
    private var boots = 1

    package init(name: String, address: String, drift: Int = 0, events: EventQueue) {
        (self.name, self.address, self.drift, self.events) = (name, address, drift, events)
    }

    /// Its kernel's `boot_id`.
    var bootID: String { String("\(boots)-\(name)-\(String(repeating: "0", count: 36))".prefix(36)) }

    package func reboot() { boots += 1 }

    func nanoseconds(on clock: clockid_t) -> Int {
        switch clock {
        case CLOCK_REALTIME:
            (Int(SimulatedCluster.firstWallSeconds) + Int(clockError)) * 1_000_000_000 + Int(events.now) * 1000
        case CLOCK_THREAD_CPUTIME_ID, CLOCK_PROCESS_CPUTIME_ID: isBusy ? Int(events.now) * 1000 : 0
        default: 1_000_000_000_000 + Int(events.now) * (1000 + drift)
        }
    }

    /// The virtual microseconds after which its monotonic clock has advanced so far.
    func microseconds(for duration: Duration) -> UInt64 {
        let (seconds, attoseconds) = duration.components
        let nanoseconds = max(0, Int(min(seconds, 1 << 30))) * 1_000_000_000 + max(0, Int(attoseconds / 1_000_000_000))
        return UInt64(nanoseconds / (1000 + drift) + 1)
    }
}
