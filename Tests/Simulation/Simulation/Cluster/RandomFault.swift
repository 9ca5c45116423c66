/// The kinds of short faults and administrative changes, for runs without images.
package enum RandomFault: String, CaseIterable, Sendable {
    case killedOSD, stoppedOSD, longDownOSD, powerCut, monitors, host, connection, damagedMessage, partition
    case weights, killedClient, fullDisk, replacedDisk, lostDisk, addedOSD, removedOSD, pgCount, bitRot
    case restartAround, renamedHost, rolledBackDisk, sickness, filling, emptying
    /// Starts daemons again, so it cannot be omitted.
    case restart

    /// How many of 100 faults are of each kind.
    typealias Mix = [(fault: RandomFault, percent: Int)]

    static let usualMix: Mix = [
        (.killedOSD, 20), (.powerCut, 5), (.monitors, 6), (.host, 5), (.connection, 9), (.damagedMessage, 5),
        (.partition, 9), (.weights, 8), (.killedClient, 4), (.fullDisk, 3), (.replacedDisk, 3), (.addedOSD, 2),
        (.removedOSD, 2), (.pgCount, 5), (.bitRot, 2), (.stoppedOSD, 2), (.restartAround, 2), (.renamedHost, 2),
        (.rolledBackDisk, 3), (.sickness, 1), (.restart, 2),
    ]

    static let mixWhenFull: Mix = [
        (.filling, 18), (.emptying, 8), (.killedOSD, 14), (.longDownOSD, 8), (.powerCut, 3), (.monitors, 3),
        (.connection, 4), (.partition, 4), (.replacedDisk, 10), (.lostDisk, 3), (.addedOSD, 2), (.fullDisk, 2),
        (.pgCount, 5), (.restart, 16),
    ]

    static func draw(from mix: Mix, omitting omitted: Set<RandomFault>, using random: inout SeededGenerator) -> Self {
        let kept = mix.filter { $0.fault == .restart || !omitted.contains($0.fault) }
        var number = Int.random(in: 0..<kept.reduce(0) { $0 + $1.percent }, using: &random)
        for (fault, percent) in kept {
            if number < percent { return fault }
            number -= percent
        }
        return .restart
    }
}
