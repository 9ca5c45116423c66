import Protocol
import Wire

extension ImageHeader {
    /// The image's states. Those that restrict only Ceph's clients are left out.
    package func states(for actor: ImageActor) -> Set<ImagePolicy.State> {
        var states: Set = [ImagePolicy.State(mirror, for: actor)]
        if isBeingRemoved { states.insert(.removing) }
        if rollingBack != nil { states.insert(.rollingBack) }
        if isImporting { states.insert(.importing) }
        if isInGroup { states.insert(.grouped) }
        if let move { states.insert(move.isOld && move.state != .moved ? .migrationSource : .migrationReplica) }
        return states
    }
}

/// Applies `ImagePolicy`, and turns its refusals into messages.
extension ImageStore {
    /// Throws unless the policy allows this actor the operation. `snapshot` is for the message.
    package func require(_ operation: ImagePolicy.Operation, on info: ImageInfo, snapshot: Name = "") throws(RBDError) {
        guard let refusal = ImagePolicy.refusal(of: operation, by: actor, in: info.header.states(for: actor)) else {
            return
        }
        if refusal.state == .rollingBack, let rollback = UnfinishedRollback(of: info, in: self) {
            throw rollback.refusal
        }
        guard operation == .removeMirrorSnapshot else { throw error(for: refusal, of: operation, info.name) }
        throw RBDError(
            errno: refusal.errno,
            "snapshot '\(displayName(info.name))@\(snapshot)' belongs to the mirror, which removes it when a newer one is copied"
        )
    }

    /// Throws unless the policy allows this actor the operation, for an image whose header has not been read.
    func requireAllowed(_ operation: ImagePolicy.Operation, on name: Name, in state: ImagePolicy.State) throws(RBDError)
    {
        guard let refusal = ImagePolicy.refusal(of: operation, by: actor, in: [state]) else { return }
        throw error(for: refusal, of: operation, name)
    }

    private func error(for refusal: ImagePolicy.Refusal, of operation: ImagePolicy.Operation, _ name: Name) -> RBDError
    {
        let reason: String
        switch (refusal.state, operation, actor) {
        case (.incomplete, _, _): return .incomplete(displayName(name))
        case (.removing, _, _): reason = "is being removed: repeat the removal if it was interrupted"
        case (.rollingBack, _, _):
            reason = "is being rolled back: wait until that finishes, or repeat it if it was interrupted"
        case (.importing, _, _):
            reason = "is being imported by Ceph's rbd: run its 'migration execute' and 'migration commit' first"
        case (.migrationSource, _, _), (.migrationReplica, _, _):
            reason =
                "is being moved: finish that with 'rbd migration execute' and 'rbd migration commit', or undo it with "
                + "'rbd migration abort'"
        case (.grouped, _, _): reason = "is in a group: take it out with 'group image rm' first"
        case (_, .migrate, _):
            reason =
                "is mirrored: run 'rbd mirror image disable' before it is moved. The other site then moves its copy to "
                + "the trash"
        case (_, _, .mirrorWorker): return .contended(displayName(name))
        case (.demoted, _, _): reason = "is demoted: promote it with 'rbd mirror image promote'"
        case (.secondary, _, _): reason = "is the copy of a mirror: use a snapshot of it, or 'rbd mirror image promote'"
        case (.takingOver, _, _):
            reason = "is being promoted: repeat 'rbd mirror image promote --force' if that was interrupted"
        case (.split, _, _): reason = Self.takenOver
        default: return .contended(displayName(name))
        }
        return RBDError(errno: refusal.errno, "image '\(displayName(name))' \(reason)")
    }

    private static let takenOver = "was taken over by the other site: see 'rbd mirror image resync'"

    /// Like `require`. If the image has a witness, a vote must also confirm that this site is still the primary.
    package func requireWithVote(_ operation: ImagePolicy.Operation, on info: ImageInfo) async throws(RBDError) {
        try require(operation, on: info)
        switch actor {
        case .mirror, .mirrorWorker: return
        case .user, .creator, .migration, .cephClient: break
        }
        guard info.header.isWitnessed, let mirror = info.header.mirror else { return }
        var vote = Vote.unanswered
        if let network = (pool as? any SitePool)?.openNetwork() {
            var poll = VotePoll(self, network)
            vote = await poll.votes(on: [(mirror.globalID, mirror.term)])[0]
            await network.close()
        }
        switch vote {
        case .granted: return
        case .refused: throw RBDError(errno: Errno.readOnly, "image '\(displayName(info.name))' \(Self.takenOver)")
        case .unanswered:
            throw RBDError(
                errno: Errno.timedOut,
                "image '\(displayName(info.name))' cannot be changed while neither the other site nor the witness answers: "
                    + "if the other site does not write, run 'rbd mirror pool resume POOL --site-is-off SITE'")
        }
    }
}
