import Protocol
import RADOS
import RBD
import Wire

/// Takes and prunes the mirror snapshots of primary images.
///
/// A mirror snapshot stays until the other site reports a newer base. So the sites always have a snapshot in common.
extension PoolMirror {
    /// Takes a mirror snapshot now, of the whole group if the image is in one. Returns this image's snapshot.
    package func snapshot(_ name: Name) async throws(RBDError) -> ImageSnapshot {
        let image = try await MirroredImage(name, in: store)
        try store.require(.write, on: image.info)
        let copied = image.round(try await mailbox(image).readReport(by: .peer)?.newest)
        let waiting = image.rounds.count { $0.id > copied?.id ?? .none }
        guard waiting < MirrorLimits.waitingRounds else {
            throw RBDError(
                errno: Errno.busy,
                "\(waiting) snapshots of '\(image.label)' wait for the other site, which is the limit: see 'rbd mirror image status'"
            )
        }
        let (group, members) = try await group(of: image)
        let taken = try await takeRound(of: members, in: group)
        return taken[members.firstIndex { $0.info.id == image.info.id } ?? 0]
    }

    @discardableResult
    func takeRound(of members: [MirroredImage], in group: Name? = nil, named name: Name? = nil) async throws(RBDError)
        -> [ImageSnapshot]
    {
        let annotation = group.map { SnapshotAnnotation.group($0, members: members.map(\.mirror.globalID)) }
        let taken = try await AtomicSnapshots(store.acting(as: .mirror)).takeSealedSnapshots(
            of: members.map(\.info), as: name ?? newRoundName()
        ) { _, snapshot in
            annotation.map { [$0.step(for: snapshot)] } ?? []
        }
        precondition(taken.count == members.count, "\(taken.count) snapshots of \(members.count) images")
        for member in members { try await member.requestReconciliation() }
        return taken
    }

    /// The image's group and its primary members, sorted by id. They are snapshotted together.
    private func group(of image: MirroredImage) async throws(RBDError) -> (name: Name?, members: [MirroredImage]) {
        guard let group = try await ImageGroups(store).group(of: image.info),
            group.images.contains(image.info.id)
        else { return (nil, [image]) }
        var members: [MirroredImage] = []
        for id in group.images {
            let member =
                id == image.info.id ? image : MirroredImage(try await ImageTrash(store).info(ofID: id), in: store)
            if let member, member.mirror.role == .primary { members.append(member) }
        }
        return (group.name, members)
    }

    /// Removes the mirror snapshots that the other site does not need any more.
    func pruneRounds(of image: MirroredImage) async throws(RBDError) {
        guard let base = image.round(try await mailbox(image).readReport(by: .peer)?.base) else { return }
        try await image.remove(image.rounds(before: base))
    }

    /// Takes a mirror snapshot if the schedule is due and the previous snapshot has been copied. Returns the next due
    /// time, in seconds since 1970. Returns nil while the next snapshot depends on the other site or on another image
    /// of the group.
    func takeRoundIfDue(of image: MirroredImage) async throws(RBDError) -> UInt64? {
        let (group, members) = try await group(of: image)
        guard members.first?.info.id == image.info.id || image.rounds.isEmpty else { return nil }
        var due = UInt64.max
        let now = UInt64(store.now().seconds)
        for member in members {
            guard let newest = member.rounds.last else {
                due = 0
                break
            }
            guard try await mailbox(member).readReport(by: .peer)?.newest == newest.name else { return nil }
            // A creation time in the future comes from a wrong clock, and must not delay the schedule.
            let time = UInt64(newest.created.seconds)
            for schedule in try await directory.schedules(applyingTo: member.info.id) {
                due = min(due, time > now + schedule.interval ? 0 : schedule.next(after: time))
            }
        }
        guard due <= now else { return due }
        try await CephWriters(store).awaitAnswers(for: members.map(\.info))
        try await takeRound(of: members, in: group)
        return nil
    }
}
