import Reports
import Wire

/// A limit for the total size of the subvolumes in a group. Rank 0 owns the record, and the other ranks store copies.
package struct GroupQuota: Report, Equatable, Sendable {
    package var group: Name
    package var bytes: UInt64
    /// The bytes that the group uses on each rank, as last reported.
    package var usage: [Int: UInt64] = [:]

    package init(group: Name, bytes: UInt64) { (self.group, self.bytes) = (group, bytes) }
}
