import Wire

/// The period in which a version cannot be removed.
public struct Retention: Hashable, Sendable, WireRecord {
    public enum Mode: String, Sendable {
        /// A caller with the bypass permission can shorten or ignore the retention.
        case governance = "GOVERNANCE"
        /// No caller can shorten or ignore the retention.
        case compliance = "COMPLIANCE"
    }

    public var mode: Mode
    /// Milliseconds since 1970.
    public var until: UInt64

    public init(_ mode: Mode, until: UInt64) { (self.mode, self.until) = (mode, until) }

    public init(fields: inout Fields<Self>) throws(WireError) {
        mode = try fields.derived(Bool.self) { $0.mode == .compliance } ? .compliance : .governance
        until = try fields.next(\.until)
    }
}

/// The time and the permission against which a lock is checked.
public struct LockAuthority: Hashable, Sendable {
    /// A time that the monitors have confirmed, in milliseconds since 1970. With 0, no retention counts as expired.
    public var time: UInt64
    public var bypassesGovernance: Bool

    public init(time: UInt64 = 0, bypassesGovernance: Bool = false) {
        (self.time, self.bypassesGovernance) = (time, bypassesGovernance)
    }
}

/// What protects a version against removal.
public struct ObjectLock: Hashable, Sendable, WireRecord {
    public var retention: Retention?
    /// Whether the version is under a legal hold.
    public var isHeld = false

    public init() {}

    public var isEmpty: Bool { retention == nil && !isHeld }

    public func allowsRemoval(with authority: LockAuthority) -> Bool { !isHeld && allows(nil, with: authority) }

    /// Whether `new` may replace the retention. Anybody may extend it.
    public func allows(_ new: Retention?, with authority: LockAuthority) -> Bool {
        guard let retention, retention.until > authority.time else { return true }
        if let new, new.mode == retention.mode, new.until >= retention.until { return true }
        return retention.mode == .governance && authority.bypassesGovernance
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        retention = try fields.next(\.retention)
        isHeld = try fields.next(\.isHeld)
    }
}
