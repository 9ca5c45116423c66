import Protocol
import Wire

/// What the mirror's own code may do with images that others may only read.
package enum MirrorTask: Sendable {
    /// Changes roles, whatever they are.
    case control
    /// Writes to the copy whose header names this job.
    case worker(UInt64)
}

/// Commands change a mirrored image only where it is the primary.
extension Images {
    /// Set within the mirror's own code.
    @TaskLocal package static var mirrorTask: MirrorTask?

    package static func mirroring<Result>(
        as task: MirrorTask, _ body: () async throws(RBDError) -> Result
    ) async throws(RBDError) -> Result {
        do { return try await $mirrorTask.withValue(task) { try await body() } } catch {
            throw error as? RBDError ?? RBDError(errno: Errno.inputOutput, "\(error)")
        }
    }

    /// Throws EROFS for a mirrored image that is not the primary, unless this task may change it.
    package func refuseNonPrimary(_ info: ImageInfo) throws(RBDError) {
        let mirror = info.header.mirror
        switch Self.mirrorTask {
        case .control: return
        case .worker(let worker):
            guard mirror?.role == .secondary, mirror?.worker == worker else { throw .contended(shown(info.name)) }
        case nil:
            let reason: String
            switch mirror?.role {
            case nil, .primary: return
            case .demoted: reason = "is demoted: promote it with 'rbd mirror image promote'"
            case .secondary: reason = "is the copy of a mirror: use a snapshot of it, or 'rbd mirror image promote'"
            case .takingOver:
                reason = "is being promoted: repeat 'rbd mirror image promote --force' if that was interrupted"
            case .split: reason = Self.takenOver
            }
            throw RBDError(errno: Errno.readOnly, "image '\(shown(info.name))' \(reason)")
        }
    }

    private static let takenOver = "was taken over by the other site: see 'rbd mirror image resync'"

    /// Like `refuseNonPrimary`, but also asks for a vote if the image has a witness.
    package func confirmPrimary(_ info: ImageInfo) async throws(RBDError) {
        try refuseNonPrimary(info)
        guard Self.mirrorTask == nil, info.header.isWitnessed, let mirror = info.header.mirror else { return }
        var vote = Vote.unanswered
        if let network = (pool as? any SitePool)?.openNetwork() {
            var poll = VotePoll(self, network)
            vote = await poll.votes(on: [(mirror.globalID, mirror.term)])[0]
            await network.close()
        }
        switch vote {
        case .granted: return
        case .refused: throw RBDError(errno: Errno.readOnly, "image '\(shown(info.name))' \(Self.takenOver)")
        case .unanswered:
            throw RBDError(
                errno: Errno.timedOut,
                "image '\(shown(info.name))' cannot be changed while neither the other site nor the witness answers: "
                    + "if the other site does not write, run 'rbd mirror pool resume POOL --site-is-off SITE'")
        }
    }
}
