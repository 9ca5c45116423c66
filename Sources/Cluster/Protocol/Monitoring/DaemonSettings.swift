import Wire

/// The settings of one daemon or client: values by option name. Options that are absent have their default value.
public struct DaemonSettings: Hashable, Sendable, WireRecord {
    /// The values as they were typed.
    public var values: [String: String]

    public init(_ values: [String: String] = [:]) { self.values = values }

    /// The value that was set explicitly. Nil if the option is unset, or if this release does not accept the value.
    public func given(_ option: DaemonOption) -> String? {
        values[option.name].flatMap { option.takes($0) ? $0 : nil }
    }

    /// The effective value of a numeric option.
    public func number(_ option: DaemonOption) -> UInt64 {
        guard let number = UInt64(given(option) ?? option.standard) else {
            preconditionFailure("\(option.name) is no number")
        }
        return number
    }

    /// The value of a size option in bytes; nil if it is not set.
    package func size(_ option: DaemonOption) -> UInt64? {
        guard let text = given(option) else { return nil }
        let digits = text.prefix(while: \.isNumber)
        guard let number = UInt64(digits), let factor = ByteCount.factor(of: text.dropFirst(digits.count)) else {
            return nil
        }
        return number > .max / factor ? .max : number * factor
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        values = try fields.words(\.values, atMost: MonitorLimits.settings)
    }
}

extension Fields {
    /// Names and their values, which are words. They are written in the order of the names.
    mutating func words(
        _ path: KeyPath<Record, [String: String]>, atMost limit: Int
    ) throws(WireError) -> [String: String] {
        try next(path) { reader throws(WireError) in
            let pairs = try reader.readArray(atMost: limit) { r throws(WireError) in
                (try r.readString(atMost: MonitorLimits.word), try r.readString(atMost: MonitorLimits.word))
            }
            return Dictionary(pairs) { $1 }
        } write: { writer, values in
            writer.writeArray(values.sorted { $0.key < $1.key }) { w, pair in
                w.writeString(pair.key)
                w.writeString(pair.value)
            }
        }
    }
}
