/// A point in time: milliseconds since 1970, in the forms that S3 writes and reads.
public struct S3Timestamp: Hashable, Comparable, Sendable {
    public var milliseconds: UInt64

    public init(milliseconds: UInt64) { self.milliseconds = milliseconds }

    public static func < (one: S3Timestamp, other: S3Timestamp) -> Bool { one.milliseconds < other.milliseconds }

    /// Whole seconds since 1970.
    package var seconds: Int64 { Int64(milliseconds / 1000) }

    private static let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
    private static let weekdays = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"]

    /// Converts days since 1970 to year, month and day. Years begin in March here, so that the leap day comes last.
    private static func date(ofDay day: Int64) -> (year: Int64, month: Int64, day: Int64) {
        let shifted = day + 719_468
        let era = shifted / 146_097
        let ofEra = shifted % 146_097
        let year = (ofEra - ofEra / 1460 + ofEra / 36_524 - ofEra / 146_096) / 365
        let ofYear = ofEra - (365 * year + year / 4 - year / 100)
        let month = (5 * ofYear + 2) / 153
        let isNextYear = month >= 10
        return (
            year + era * 400 + (isNextYear ? 1 : 0), month + (isNextYear ? -9 : 3), ofYear - (153 * month + 2) / 5 + 1
        )
    }

    /// Nil for an invalid date, or one before 1970.
    private init?(_ year: Int64, _ month: Int64, _ day: Int64, _ hour: Int64, _ minute: Int64, _ second: Int64) {
        guard (1970...9999).contains(year), (1...12).contains(month), (1...31).contains(day), (0...23).contains(hour),
            (0...59).contains(minute), (0...60).contains(second)
        else { return nil }
        let shifted = month <= 2 ? year - 1 : year
        let era = shifted / 400
        let ofEra = shifted % 400
        let ofYear = (153 * (month > 2 ? month - 3 : month + 9) + 2) / 5 + day - 1
        let days = era * 146_097 + ofEra * 365 + ofEra / 4 - ofEra / 100 + ofYear - 719_468
        guard Self.date(ofDay: days) == (year, month, day) else { return nil }
        self.init(milliseconds: UInt64(((days * 24 + hour) * 60 + minute) * 60 + second) * 1000)
    }

    private static func padded(_ number: Int64, _ count: Int = 2) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(0, count - digits.count)) + digits
    }

    private var clock: (hour: Int64, minute: Int64, second: Int64) {
        let second = seconds % 86_400
        return (second / 3600, second / 60 % 60, second % 60)
    }

    /// The format of XML documents: `2027-01-31T12:00:00.000Z`.
    package var text: String {
        let (date, clock) = (Self.date(ofDay: seconds / 86_400), clock)
        let day = "\(Self.padded(date.year, 4))-\(Self.padded(date.month))-\(Self.padded(date.day))"
        let time = "\(Self.padded(clock.hour)):\(Self.padded(clock.minute)):\(Self.padded(clock.second))"
        return "\(day)T\(time).\(Self.padded(Int64(milliseconds % 1000), 3))Z"
    }

    /// Truncated to seconds, like the times in headers. Clients compare the times in documents with those.
    package var inWholeSeconds: S3Timestamp { S3Timestamp(milliseconds: milliseconds - milliseconds % 1000) }

    /// The format of headers: `Sun, 31 Jan 2027 12:00:00 GMT`.
    package var header: String {
        let (date, clock) = (Self.date(ofDay: seconds / 86_400), clock)
        let day = "\(Self.padded(date.day)) \(Self.months[Int(date.month) - 1]) \(Self.padded(date.year, 4))"
        let time = "\(Self.padded(clock.hour)):\(Self.padded(clock.minute)):\(Self.padded(clock.second))"
        return "\(Self.weekdays[Int(seconds / 86_400 % 7)]), \(day) \(time) GMT"
    }

    /// The format of signatures: `20270131T120000Z`.
    package var signed: String { text.prefix { $0 != "." }.filter { $0 != "-" && $0 != ":" } + "Z" }

    /// Parses the format of signatures.
    package init?(signed text: String) {
        let digits = Array(text.utf8)
        guard digits.count == 16, digits[8] == UInt8(ascii: "T"), digits[15] == UInt8(ascii: "Z") else { return nil }
        func number(_ range: Range<Int>) -> Int64 {
            Int64(String(decoding: digits[range], as: UTF8.self)).flatMap { $0 >= 0 ? $0 : nil } ?? -1
        }
        self.init(number(0..<4), number(4..<6), number(6..<8), number(9..<11), number(11..<13), number(13..<15))
    }

    /// Parses ISO 8601, as in documents: a date, and optionally a time with a fraction and a zone.
    package init?(iso text: String) {
        let parts = text.split(separator: "T", maxSplits: 1, omittingEmptySubsequences: false)
        let time = parts.count > 1 ? parts[1] : "00:00:00Z"
        let clock = time.prefix { $0.isNumber || $0 == ":" }
        let fraction = time[clock.endIndex...].prefix { $0.isNumber || $0 == "." }
        let zone = time[fraction.endIndex...]
        let numbers = (parts[0].split(separator: "-") + clock.split(separator: ":")).map { Int64($0) ?? -1 }
        guard numbers.count == 6, parts[0].count == 10,
            let whole = Self(numbers[0], numbers[1], numbers[2], numbers[3], numbers[4], numbers[5]),
            let thousandths = Int64((fraction.dropFirst() + "000").prefix(3))
        else { return nil }
        var minutes: Int64 = 0
        if !["", "Z"].contains(zone) {
            let digits = zone.dropFirst().filter { $0 != ":" }
            guard zone.first == "+" || zone.first == "-", digits.count == 4, let offset = UInt16(digits) else {
                return nil
            }
            minutes = Int64(offset / 100 * 60 + offset % 100) * (zone.first == "-" ? -1 : 1)
        }
        guard let utc = UInt64(exactly: Int64(whole.milliseconds) + thousandths - minutes * 60_000) else { return nil }
        self.init(milliseconds: utc)
    }

    /// Parses the format of headers. The weekday is optional, and the zone must be UTC.
    package init?(header text: String) {
        var fields = text.split { " ,-".contains($0) }
        if let first = fields.first, first.first?.isLetter == true { fields.removeFirst() }
        guard fields.count >= 4, let day = Int64(fields[0]),
            let month = Self.months.firstIndex(where: { fields[1].lowercased().hasPrefix($0.lowercased()) }),
            var year = Int64(fields[2])
        else { return nil }
        if fields.count > 4, !["gmt", "utc", "+0000", "0000"].contains(fields[4].lowercased()) { return nil }
        if year < 100 { year += year < 70 ? 2000 : 1900 }
        let clock = fields[3].split(separator: ":").compactMap { Int64($0) }
        guard clock.count == 3 else { return nil }
        self.init(year, Int64(month) + 1, day, clock[0], clock[1], clock[2])
    }
}
