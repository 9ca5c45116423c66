import RADOS
import S3Format
import Synchronization
import Wire

/// A gateway's sources of time. No value from a wrong wall clock is used after that clock has been corrected.
final class GatewayClock: Sendable {
    /// The wall clock.
    let now: @Sendable () -> S3Timestamp
    /// A monotonic clock, for the age of state in memory.
    let uptime: @Sendable () -> S3Timestamp
    private let pool: any ObjectPool
    private let lastStamp = Mutex<UInt64>(0)
    /// The latest time that the monitors have confirmed, in milliseconds since 1970.
    private let lastConfirmedTime = Mutex<UInt64>(0)

    init(
        now: @escaping @Sendable () -> S3Timestamp, uptime: @escaping @Sendable () -> S3Timestamp, pool: any ObjectPool
    ) {
        (self.now, self.uptime, self.pool) = (now, uptime, pool)
    }

    /// The latest time that the monitors have confirmed, in milliseconds since 1970. They are asked again if the local
    /// clock has passed `wanted` since then.
    func confirmedTime(reaching wanted: UInt64) async throws(S3Error) -> UInt64 {
        // Discard a confirmed time in the future: all clocks were ahead, and have been corrected.
        let time = now().milliseconds, known = lastConfirmedTime.withLock { $0 <= time ? $0 : 0 }
        guard known < wanted, wanted <= time, let clock = pool as? any ClusterClock else { return known }
        do throws(RADOSError) { try await clock.confirm(time / 1000) } catch {
            throw S3Error(.serviceUnavailable, "Nothing expires while the monitors do not confirm the time: \(error)")
        }
        lastConfirmedTime.withLock { $0 = time }
        return time
    }

    /// A new version stamp above `other`. Stamps increase, so the OSD accepts all versions in a batch in their order.
    func nextVersionStamp(above other: UInt64) -> UInt64 {
        let random = UInt64.random(in: 1..<1 << (VersionID.randomBits - 1))
        let time = now().milliseconds << VersionID.randomBits
        return lastStamp.withLock { last in
            if last > max(time, other) + S3Limits.clockTolerance << VersionID.randomBits { last = 0 }
            last = max(max(time, other) + random, last + 1 + random % 256)
            return last
        }
    }
}
