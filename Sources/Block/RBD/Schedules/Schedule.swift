import Wire

/// A periodic schedule. Its times are `interval` apart, counted from `start` on the first day of 1970, UTC.
public struct Schedule: Hashable, Sendable {
    /// Seconds between two runs.
    public let interval: UInt64
    /// The start time in seconds after midnight; nil if none was given, which means midnight.
    public let start: UInt64?

    private static let day: UInt64 = 86_400
    private static let units: [(letter: Character, seconds: UInt64)] = [("d", day), ("h", 3600), ("m", 60)]

    /// Parses a schedule as users write it: `1w`, `1d`, `12h`, `30m` or `30`, and perhaps `2:00`, `14:00+0100` or
    /// `14:00:00-05:00`. Throws EINVAL.
    public init(interval text: String, start time: String? = nil) throws(RBDError) {
        let unit = (Self.units + [("w", 7 * Self.day)]).first { $0.letter == text.last }
        guard let count = Self.parseNumber(unit == nil ? text[...] : text.dropLast()),
            (1...ImageLimits.maxScheduleIntervalSeconds / (unit?.seconds ?? 60)).contains(count)
        else {
            throw .invalid(
                """
                '\(ImageSpec.displayName(text))' is not an interval: give minutes, hours, days or weeks, as in 30m, 12h, 1d \
                or 1w, a year at most
                """
            )
        }
        interval = count * (unit?.seconds ?? 60)
        start = try time.map { time throws(RBDError) in
            guard let seconds = Self.parseTimeOfDay(time) else {
                throw .invalid(
                    "'\(ImageSpec.displayName(time))' is not a time of day: give one such as 14:00 or 14:00:00-05:00")
            }
            return seconds
        }
    }

    /// A schedule as it is stored.
    package init(seconds interval: UInt64, start: UInt64?) throws(WireError) {
        guard interval > 0, start ?? 0 < Self.day else {
            throw WireError("\(interval) seconds is not a valid interval")
        }
        (self.interval, self.start) = (interval, start)
    }

    static func parseNumber(_ text: Substring) -> UInt64? {
        text.utf8.allSatisfy { (48...57).contains($0) } ? UInt64(text) : nil
    }

    /// Parses a time of day, with or without a time zone, into seconds after midnight UTC.
    private static func parseTimeOfDay(_ text: String) -> UInt64? {
        var clock = text[...]
        var shift: UInt64 = 0
        if clock.last == "Z" {
            clock.removeLast()
        } else if let sign = clock.lastIndex(where: { "+-".contains($0) }) {
            var offset = clock[sign...].dropFirst()
            if !offset.contains(":") {
                offset = offset.count == 4 ? "\(offset.prefix(2)):\(offset.suffix(2))" : "\(offset):00"
            }
            guard let zone = parseClockTime(offset) else { return nil }
            shift = clock[sign] == "+" ? day - zone : zone
            clock = clock[..<sign]
        }
        return parseClockTime(clock).map { ($0 + shift) % day }
    }

    /// `2:00`, `14:00` or `14:00:00`.
    private static func parseClockTime(_ text: Substring) -> UInt64? {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard (2...3).contains(parts.count) else { return nil }
        var sum: UInt64 = 0
        for (part, (most, unit)) in zip(parts, [(24, 3600), (60, 60), (60, 1)] as [(UInt64, UInt64)]) {
            guard part.count == 2 || part.count == 1 && unit == 3600, let value = parseNumber(part), value < most else {
                return nil
            }
            sum += value * unit
        }
        return sum
    }

    /// The latest scheduled time up to `now`, in seconds since 1970.
    package func last(until now: UInt64) -> UInt64 {
        let start = start ?? 0
        return now < start ? 0 : (now - start) / interval * interval + start
    }

    /// The first time after now at which a run is due, in seconds since 1970.
    public func next(after now: UInt64) -> UInt64 { last(until: now) + interval }

    /// The interval in the form that `init` reads.
    public var intervalText: String {
        let unit = Self.units.first { interval % $0.seconds == 0 } ?? ("m", 60)
        return "\(interval / unit.seconds)\(unit.letter)"
    }

    /// The time of day in the form that `init` reads; empty if none was given.
    public var startText: String {
        guard let start else { return "" }
        let parts = [start / 3600, start / 60 % 60, start % 60]
        return parts.map { $0 < 10 ? "0\($0)" : "\($0)" }.joined(separator: ":") + "+00:00"
    }
}
