/// A dictionary whose keys are numbers that this program assigns: of blocks, operations, or its own requests.
public struct NumberTable<Value> {
    /// A key.
    public struct Number: Hashable, Sendable {
        @usableFromInline var rawValue: UInt64

        @inlinable
        init(_ rawValue: UInt64) { self.rawValue = rawValue }

        /// `Dictionary` calls this.
        @inlinable
        public func _rawHashValue(seed: Int) -> Int { rawValue.quickHash(seed: seed) }
    }

    @usableFromInline var table: [Number: Value] = [:]

    /// An empty table.
    public init() {}

    @inlinable public var count: Int { table.count }
    @inlinable public var isEmpty: Bool { table.isEmpty }
    /// In no order.
    @inlinable public var values: Dictionary<Number, Value>.Values { table.values }

    @inlinable
    public subscript(number: UInt64) -> Value? {
        get { table[Number(number)] }
        _modify { yield &table[Number(number)] }
    }

    @inlinable
    public subscript(number: UInt64, default value: @autoclosure () -> Value) -> Value {
        get { table[Number(number), default: value()] }
        _modify { yield &table[Number(number), default: value()] }
    }

    @inlinable
    @discardableResult
    public mutating func removeValue(for number: UInt64) -> Value? { table.removeValue(forKey: Number(number)) }
}

extension NumberTable: Sendable where Value: Sendable {}
