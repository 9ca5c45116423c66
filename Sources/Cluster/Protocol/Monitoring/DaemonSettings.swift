import Wire

/// What administrators have set for one daemon or client: values by the names of options. Options that are not here
/// have their default value.
public struct DaemonSettings: Hashable, Sendable {
    /// The values as they were typed.
    public var values: [String: String]

    public init(_ values: [String: String] = [:]) { self.values = values }

    /// The value that is set; nil for none, and for one that this release does not accept.
    public func given(_ option: DaemonOption) -> String? {
        values[option.name].flatMap { option.takes($0) ? $0 : nil }
    }

    /// The number that applies, of an option that has a range.
    public func number(_ option: DaemonOption) -> UInt64 {
        guard let number = UInt64(given(option) ?? option.standard) else {
            preconditionFailure("\(option.name) is no number")
        }
        return number
    }

    /// The bytes that are set, of an option that is a size; nil for none.
    package func size(_ option: DaemonOption) -> UInt64? {
        guard let text = given(option) else { return nil }
        let digits = text.prefix(while: \.isNumber)
        guard let number = UInt64(digits), let factor = ByteCount.factor(of: text.dropFirst(digits.count)) else {
            return nil
        }
        return number > .max / factor ? .max : number * factor
    }

    init(from reader: inout ByteReader) throws(WireError) {
        let pairs = try reader.readArray(atMost: MonitorLimits.settings) { r throws(WireError) in
            (try r.readString(atMost: MonitorLimits.word), try r.readString(atMost: MonitorLimits.word))
        }
        values = Dictionary(pairs, uniquingKeysWith: { $1 })
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeArray(values.sorted { $0.key < $1.key }) { w, pair in
            w.writeString(pair.key)
            w.writeString(pair.value)
        }
    }
}
