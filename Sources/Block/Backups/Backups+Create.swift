import Glibc
import RADOS
import RBD
import Wire

/// The result of one image's backup.
package struct BackupResult: Sendable {
    package var image: ImageSpec
    /// Nil after a failure.
    package var backup: StoredBackup?
    /// True if the image already had a backup of this name.
    package var alreadyExisted = false
    package var bytesSent: UInt64 = 0
    package var findings: [BackupFinding] = []
    package var failure: BackupError?
}

extension Backups {
    /// How many hidden snapshots stay, apart from the base, for workers that may still be running.
    private static let spareSnapshots = 3
    /// The maximum number of tries for a backup whose snapshot another worker removes.
    private static let tries = 3

    /// Makes backups. One image's failure does not stop the others.
    ///
    /// The default backup name is the backup's time. An image that already has a backup with the given name is not
    /// backed up again, so an interrupted call can be repeated.
    ///
    /// With `isFull`, all data is sent again. `pool` identifies the pool run that this call belongs to. A pool's
    /// non-primary mirror images are skipped and passed to `skipped`, unless the pool has no other images.
    package func create(
        _ scope: BackupScope, name: Name?, run: ScheduledRun? = nil, isFull: Bool = false, pool: BackedUpPool? = nil,
        progress: Progress? = nil, skipped: (ImageSpec) -> Void = { _ in }
    ) async throws -> [BackupResult] {
        if let name { try Self.validateBackupName(name) }
        try await requireBackupSupport()
        var found = try await Self.images(in: scope, of: cluster, for: target.name)
        if case .pool(let poolSpec) = scope, found.isEmpty {
            try await Self.requireOwnImages(ifUsed: poolSpec, in: cluster)
        }
        let copies = found.filter { (try? $0.image.get())?.info.header.mirror?.role ?? .primary != .primary }.map(
            \.spec)
        if case .pool = scope, copies.count < found.count {
            found.removeAll { [copies = Set(copies)] in copies.contains($0.spec) }
            copies.forEach(skipped)
        }
        try await target.requireWritable()
        var job = Job(name: name, run: run, time: target.environment.now(), progress: progress, count: found.count)
        job.isFull = isFull
        let level = try await cluster.map().level
        (job.recordsLineage, job.isPaged) = (level.supports(.poolBackups), level.supports(.pagedBackups))
        job.pool = pool
        if case .group(let spec) = scope {
            guard !found.isEmpty else { throw BackupError.invalid("group '\(spec)' has no images: add some first") }
            return try await backUpGroup(Name(spec.description), try found.map { try $0.image.get() }, job)
        }
        if case .image(let spec) = scope { job.snapshot = spec.snapshot }
        var (results, groups) = ([BackupResult](), [ImageSpec: ImageSpec]())
        if case .pool(let poolSpec) = scope {
            job.pool = BackedUpPool(name: Name(poolSpec.description), images: found.count)
            groups = try await self.groupsByImage(in: scope)
        }
        for (spec, image) in found {
            job.position = results.count
            guard let group = groups[spec] else {
                results.append(
                    try await captureResult(of: spec, job, after: results.last) {
                        try await backUp(try image.get(), job, &$0)
                    }
                )
                continue
            }
            guard !results.contains(where: { $0.image == spec }) else { continue }
            let members = found.filter { groups[$0.spec] == group }
            var done: [BackupResult] = []
            let whole = try await captureResult(of: group, job, after: results.last) { _ in
                done = try await backUpGroup(Name(group.description), try members.map { try $0.image.get() }, job)
            }
            results +=
                whole.failure == nil ? done : members.map { BackupResult(image: $0.spec, failure: whole.failure) }
        }
        return results
    }

    /// Maps each grouped image to its group.
    private func groupsByImage(in scope: BackupScope) async throws -> [ImageSpec: ImageSpec] {
        var found: [ImageSpec: ImageSpec] = [:]
        for poolSpec in try await Self.poolSpecs(of: scope, in: cluster) {
            let pool = try await cluster.pool(poolSpec), groups = ImageGroups(Images(pool: pool), pool: pool.id)
            for group in try await groups.list() {
                for image in try await groups.images(of: group) {
                    found[try ImageSpec(in: poolSpec, image: image)] = try ImageSpec(in: poolSpec, image: group)
                }
            }
        }
        return found
    }

    private static func validateBackupName(_ name: Name) throws {
        guard (1...BackupLimits.nameBytes).contains(name.utf8.count) else {
            throw BackupError.invalid("a backup name of \(name.utf8.count) bytes: give 1 to \(BackupLimits.nameBytes)")
        }
        try ImageSpec.check(name, "backup")
        guard name.dropping(DamagedBackup.namePrefix) != nil else { return }
        throw BackupError.invalid("backup name '\(name)' is reserved for damaged backups: choose another")
    }

    /// One call of `create`.
    private struct Job {
        var name: Name?
        var run: ScheduledRun?
        var time: UInt64
        var progress: Progress?
        /// The number of images, and the index of the current one.
        var count: Int
        var position = 0
        var isFull = false
        var snapshot: Name?
        var group: BackedUpGroup?
        var pool: BackedUpPool?
        /// True if the cluster's format level allows a backup to record its pool and its origins.
        var recordsLineage = false
        /// True if the cluster's format level allows pages and patches.
        var isPaged = false

        /// Whether a backup is the result of an earlier call with the same name and run. Two schedules may use the same
        /// name.
        func matches(_ head: BackupHead) -> Bool { head.name == name && (run == nil || head.run == run) }

        /// The name that the caller gave. Without one, generates a name such as `2027-01-31-120000` that is unused in
        /// `backups`.
        func chooseName(besides backups: [StoredBackup]) -> Name {
            let text = S3Timestamp(milliseconds: time * 1000).text.prefix(19)
            let plain = text.replacing("T", with: "-").replacing(":", with: "")
            var (selected, number) = (Name(String(plain)), 1)
            while backups.contains(where: { $0.head.name == selected }) {
                number += 1
                selected = Name("\(plain)-\(number)")
            }
            return name ?? selected
        }

        /// Reports the progress of the current image. All images have equal weight.
        func reportProgress(_ done: UInt64, _ total: UInt64) {
            let share: UInt64 = 1 << 20
            progress?(
                UInt64(position) * share + UInt64(Double(done) / Double(total) * Double(share)), UInt64(count) * share)
        }
    }

    /// Runs `body` for one image, and stores any error in the result. Once the target is unavailable, the remaining
    /// images fail immediately.
    private func captureResult(
        of spec: ImageSpec, _ job: Job, after last: BackupResult?, _ body: (inout BackupResult) async throws -> Void
    ) async throws -> BackupResult {
        var result = BackupResult(image: spec)
        let subject = "backup " + (job.name.map { "'\($0)' " } ?? "") + "of '\(spec)'"
        if last?.failure?.isUnavailable == true {
            result.failure = BackupError(
                errno: EHOSTUNREACH, "\(subject): \(target.label) is not available", kind: .unavailable)
            return result
        }
        do { try await body(&result) } catch {
            try Task.checkCancellation()
            result.failure = BackupError(error).withContext(subject)
        }
        return result
    }

    private func backUp(_ image: ClusterImage, _ job: Job, _ result: inout BackupResult) async throws {
        let backups = try await listBackupsAndCleanUp(image)
        if let done = backups.last(where: { job.matches($0.head) }) {
            (result.backup, result.alreadyExisted) = (done, true)
            return
        }
        let name = job.chooseName(besides: backups)
        if let wanted = job.snapshot {
            let snapshot = try image.images.find(wanted, image.info)
            return try await write(name, of: image, at: snapshot, token: nil, job, &result)
        }
        for attempt in 1...Self.tries {
            var job = job
            job.time = target.environment.now()
            let token = ClusterImage.newToken(for: target.name)
            do {
                let snapshots = try await takeSnapshots(of: [image], token)
                return try await write(name, of: image, at: snapshots[0], token: token, job, &result)
            } catch {
                await image.removeSnapshot(token)
                let failure = BackupError(error)
                guard failure.errno == ESTALE, !failure.isUnavailable, attempt < Self.tries else { throw error }
            }
        }
    }

    /// Returns the image's backups, and removes the hidden snapshots that killed workers have left.
    private func listBackupsAndCleanUp(_ image: ClusterImage) async throws -> [StoredBackup] {
        let backups = try await ImageBackups(of: image, at: target).catalog().backups
        try? await image.removeSnapshots { own in
            Array(own.map(\.token).filter { $0 != backups.last?.head.token }.dropLast(Self.spareSnapshots))
        }
        return backups
    }

    private func takeSnapshots(of members: [ClusterImage], _ token: String) async throws -> [ImageSnapshot] {
        try await CephWriters(members[0].images.store).awaitAnswers(for: members.map(\.info), onWait: onWait)
        var infos: [ImageInfo] = []
        for member in members { infos.append(try await member.readCurrentInfo()) }
        return try await AtomicSnapshots(members[0].images.store).takeSealedSnapshots(
            of: infos, as: ImageSnapshot.name(for: .backup, token: token))
    }

    private func write(
        _ name: Name, of image: ClusterImage, at snapshot: ImageSnapshot, token: String?, _ job: Job,
        _ result: inout BackupResult
    ) async throws {
        precondition((token == nil) != (job.snapshot == nil), "a backup reads either a hidden or a user snapshot")
        var subject = BackupSubject(
            name: name, time: job.time, image: try await image.properties(at: snapshot, in: cluster))
        (subject.token, subject.snapshot, subject.group, subject.run) = (token, job.snapshot, job.group, job.run)
        if job.recordsLineage {
            (subject.pool, subject.origins) = (job.pool, try await image.origins())
            if job.group == nil,
                let group = try await ImageGroups(image.images, pool: image.pool.id).group(of: image.info)
            {
                subject.memberOf = Name("\(image.spec.place)/\(group.name)")
            }
        }
        if job.snapshot != nil { subject.snapshotTime = UInt64(snapshot.created.seconds) }
        let written = try await SnapshotSource.with(snapshot, of: image) { source in
            func upload() async throws -> ImageBackups.WriteResult {
                try await ImageBackups(of: image, at: target).write(
                    subject, from: source, isFull: job.isFull, isPaged: job.isPaged,
                    isDone: { job.matches($0) && (job.group == nil || $0.token == token) },
                    progress: job.reportProgress, sent: { result.bytesSent += UInt64($0) })
            }
            do { return try await upload() } catch let error as BackupError where error.isFull {
                guard (try? await abandonUnfinishedOfRemovedImages()) == true else { throw error }
                return try await upload()
            }
        }
        (result.backup, result.alreadyExisted, result.findings) = (
            written.backup, written.alreadyExisted, written.findings
        )
        if !written.alreadyExisted { await image.noteLastBackup(written.backup.head) }
        // Remove obsolete snapshots, but keep the newer snapshots of other workers. If this fails, the next backup
        // cleans up.
        try? await image.removeSnapshots { own in
            if written.alreadyExisted {
                return own.map(\.token).filter { $0 == token && $0 != written.backup.head.token }
            }
            return own.filter { token == nil ? $0.token == written.previousToken : $0.id < snapshot.id }.map(\.token)
        }
    }

    /// Backs up a group's images from snapshots that share one token. If the call fails after some images are done, the
    /// remaining images keep their snapshots. A repeated call continues from these snapshots.
    private func backUpGroup(_ group: Name, _ members: [ClusterImage], _ job: Job) async throws -> [BackupResult] {
        precondition(!members.isEmpty, "group \(group) is backed up without images")
        var job = job
        job.group = BackedUpGroup(name: group, images: members.map(\.name))
        var backups: [[StoredBackup]] = []
        for member in members { backups.append(try await listBackupsAndCleanUp(member)) }
        func made(_ index: Int, _ token: String?) -> StoredBackup? { backups[index].last { $0.head.token == token } }
        let begun = backups.joined().map(\.head).filter { job.matches($0) && $0.group == job.group }
        func remaining(_ head: BackupHead) -> [Int] { members.indices.filter { made($0, head.token) == nil } }
        let resumed = begun.sorted { remaining($0).count < remaining($1).count }.first { head in
            remaining(head).allSatisfy { ClusterImage.snapshot(head.token ?? "", in: members[$0].info.header) != nil }
        }
        let (name, token) = (
            job.chooseName(besides: Array(backups.joined())), resumed?.token ?? ClusterImage.newToken(for: target.name)
        )
        job.time = resumed?.time ?? target.environment.now()
        var results: [BackupResult] = []
        var failure: (any Error)?
        do {
            if resumed == nil {
                _ = try await takeSnapshots(of: members, token)
            } else {
                // Fetch the newest map. Another process may have fenced writers when it took the snapshots, and this
                // map has their blocklist entries.
                _ = try await cluster.command(["osd", "stat"])
            }
            for (index, member) in members.enumerated() {
                defer { job.position += 1 }
                if let done = made(index, token) {
                    results.append(BackupResult(image: member.spec, backup: done, alreadyExisted: true))
                    continue
                }
                let result = try await captureResult(of: member.spec, job, after: results.last) { result in
                    guard let snapshot = ClusterImage.snapshot(token, in: try await member.readCurrentInfo().header)
                    else {
                        throw BackupError(errno: ESTALE, "its snapshot was removed meanwhile: try again")
                    }
                    try await write(name, of: member, at: snapshot, token: token, job, &result)
                }
                results.append(result)
            }
        } catch { failure = error }
        if resumed == nil, results.allSatisfy({ $0.backup == nil }) {
            for member in members { await member.removeSnapshot(token) }
        }
        if let failure { throw failure }
        precondition(results.count == members.count, "\(results.count) results for \(members.count) images")
        return results
    }
}
