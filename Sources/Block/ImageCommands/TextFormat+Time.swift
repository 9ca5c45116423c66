import Glibc
import RBD
import Reports

/// Times in the formats that administrators know.
extension TextFormat {
    /// A time in this machine's time zone, in the format of `ctime`, which `rbd` uses, too.
    static func localTime(_ time: Timestamp) -> String {
        var clock = time_t(time.seconds)
        var parts = tm()
        localtime_r(&clock, &parts)
        return text(parts, "%a %b %e %H:%M:%S %Y")
    }

    /// The time of day in this machine's time zone.
    static func timeOfDay(_ seconds: UInt64) -> String {
        var clock = time_t(clamping: seconds)
        var parts = tm()
        localtime_r(&clock, &parts)
        return text(parts, "%H:%M:%S")
    }

    /// A time as Ceph's daemons write it, in UTC and to the microsecond.
    static func preciseTime(_ nanoseconds: UInt64) -> String {
        var clock = time_t(clamping: nanoseconds / 1_000_000_000)
        var parts = tm()
        gmtime_r(&clock, &parts)
        let fraction = String(1_000_000 + nanoseconds / 1000 % 1_000_000).dropFirst()
        return text(parts, "%Y-%m-%dT%H:%M:%S.") + fraction + "+0000"
    }

    private static func text(_ parts: tm, _ format: String) -> String {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 64) { buffer in
            let count = withUnsafePointer(to: parts) { strftime(buffer.baseAddress!, buffer.count, format, $0) }
            return String(decoding: buffer.prefix(count).map { UInt8(bitPattern: $0) }, as: UTF8.self)
        }
    }
}
