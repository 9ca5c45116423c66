import Reports
import Wire

/// Rank 0's record of a subvolume that another rank owns, or that is migrating.
package struct RankAssignment: Report, Equatable, Sendable {
    /// The life cycle of a subvolume. It never returns to an earlier state.
    package enum State: Int, Codable, Sendable {
        /// The subvolume's root has a directory entry.
        case named
        case retained
        case removing
    }

    /// The properties that the owning rank can change. Rank 0 polls for them.
    package struct Summary: Report, Equatable, Sendable {
        package var state: State
        /// Rank 0 needs the quotas for the stub inode, because Linux applies the quotas in a stub.
        package var quotaBytes: UInt64
        package var quotaFiles: UInt64

        package init(_ subvolume: Subvolume) {
            state = subvolume.state == .retained ? .retained : subvolume.state == .removing ? .removing : .named
            (quotaBytes, quotaFiles) = (subvolume.quotaBytes, subvolume.quotaFiles)
        }
    }

    package struct Migration: Codable, Equatable, Sendable {
        /// The source exports the rows to objects, and the destination imports them. Then the source deletes its rows
        /// and the objects.
        package enum Stage: String, Codable, Sendable { case export, `import`, release }

        package var stage = Stage.export
        package var from: Int
        package var to: Int
        /// The number of exported objects.
        package var parts = 0

        package init(from: Int, to: Int) { (self.from, self.to) = (from, to) }
    }

    package var id: UInt32
    package var group: Name
    package var name: Name
    package var namespace: Name
    /// The subvolume's inode ranges at its last migration.
    package var ranges: [UInt32]
    package var summary: Summary
    /// The parent directory and the path components of the subvolume's root.
    package var parent: UInt64
    package var path: [[UInt8]]
    package var rank = 0
    package var move: Migration?
    /// The sequence number of the current or last migration.
    package var lastMove: UInt64

    /// Creates the record for a subvolume that is about to leave rank 0.
    package init(_ subvolume: Subvolume, parent: InodeNumber, path: [Bytes]) {
        (id, group, name, namespace) = (subvolume.id, subvolume.group, subvolume.name, subvolume.namespace)
        (ranges, summary, lastMove) = (subvolume.ranges, Summary(subvolume), subvolume.lastMove)
        (self.parent, self.path) = (parent.rawValue, path.map(\.array))
    }

    package var state: State { summary.state }
    package var root: InodeNumber { InodeNumber(range: id, index: 1) }

    /// The owning rank. During a migration, this is the source rank or the destination rank, whichever has the higher
    /// number.
    package var highestRank: Int { move.map { max($0.from, $0.to) } ?? rank }
}
