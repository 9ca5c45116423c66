/// The monitors' measure against an OSD whose disk or link is much slower than those of its peers.
package enum SlowStage: UInt8, Comparable, CaseIterable, Sendable {
    /// The OSD still gets all writes, but clients read from other copies, and other OSDs are primary.
    case demoted = 1
    /// The OSD is marked down, and its incarnation may not boot.
    case setAside

    /// The name in reports.
    package var name: String { self == .demoted ? "demoted" : "set-aside" }

    package static func < (left: SlowStage, right: SlowStage) -> Bool { left.rawValue < right.rawValue }
}
