import Reports
import Wire

/// What rank 0 knows of a subvolume that belongs to another rank, or is moving.
package struct Placement: Report, Equatable, Sendable {
    /// A subvolume only goes forward through these.
    package enum State: Int, Codable, Sendable {
        /// Its root has a name in the tree.
        case named
        case retained
        case removing
    }

    /// What changes at the owner.
    package struct Summary: Report, Equatable, Sendable {
        package var state: State
        /// Linux takes the quotas even from a stub.
        package var quotaBytes: UInt64
        package var quotaFiles: UInt64

        package init(_ subvolume: Subvolume) {
            state = subvolume.state == .retained ? .retained : subvolume.state == .removing ? .removing : .named
            (quotaBytes, quotaFiles) = (subvolume.quotaBytes, subvolume.quotaFiles)
        }
    }

    package struct Move: Codable, Equatable, Sendable {
        /// The former rank writes the rows to objects, the new one reads them, and the former one drops both.
        package enum Stage: String, Codable, Sendable { case export, `import`, release }

        package var stage = Stage.export
        package var from: Int
        package var to: Int
        /// The number of the objects.
        package var parts = 0

        package init(from: Int, to: Int) { (self.from, self.to) = (from, to) }
    }

    package var id: UInt32
    package var group: Name
    package var name: Name
    package var namespace: Name
    /// As of its last move.
    package var ranges: [UInt32]
    package var summary: Summary
    /// The directory with the name of its root, and the names down to the root.
    package var parent: UInt64
    package var path: [[UInt8]]
    package var rank = 0
    package var move: Move?
    /// The number of the current or the last move.
    package var lastMove: UInt64

    /// For a subvolume of rank 0.
    package init(_ subvolume: Subvolume, parent: InodeNumber, path: [Bytes]) {
        (id, group, name, namespace) = (subvolume.id, subvolume.group, subvolume.name, subvolume.namespace)
        (ranges, summary, lastMove) = (subvolume.ranges, Summary(subvolume), subvolume.lastMove)
        (self.parent, self.path) = (parent.rawValue, path.map(\.array))
    }

    package var state: State { summary.state }
    package var root: InodeNumber { InodeNumber(range: id, index: 1) }

    /// The highest rank that has or gets rows of it.
    package var highestRank: Int { move.map { max($0.from, $0.to) } ?? rank }
}
