import NIOCore

/// What an export may write to a full pool, so that its file system can be mounted and unmounted. This type does no I/O.
package struct SpaceReserve {
    /// The limit for each `period`.
    package static let bytes: UInt64 = 32 << 20
    package static let period = TimeAmount.seconds(120)

    private var left: UInt64 = 0
    private var nextRefill = NIODeadline.distantPast
    private var end = NIODeadline.distantPast

    package init() {}

    /// Opens the reserve for one period. False if nothing is left of it.
    package mutating func open(now: NIODeadline) -> Bool {
        if now >= nextRefill { (left, nextRefill) = (Self.bytes, now + Self.period) }
        end = now + Self.period
        return left > 0
    }

    /// True if a change may use the reserve. The first one that does not fit exhausts it.
    package mutating func take(_ bytes: @autoclosure () -> UInt64, now: @autoclosure () -> NIODeadline) -> Bool {
        guard left > 0, now() < end else { return false }
        let bytes = bytes()
        defer { left -= min(left, bytes) }
        return bytes <= left
    }

    /// An OSD has refused a change in spite of the reserve.
    package mutating func exhaust() { left = 0 }
}
