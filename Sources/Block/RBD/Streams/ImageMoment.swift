import Protocol
import RADOS
import Storage
import Wire

/// Temporary snapshots that commands create to copy a consistent view of an image. The name contains the command's
/// watch cookie. If that watch no longer exists, the command was killed, and the next command removes the snapshot.
extension ImageSnapshot {
    private static let copyPrefix = ".copy."

    static func nameOfCopy(_ cookie: UInt64) -> Name { Name(copyPrefix + ImageNaming.hexadecimal(cookie)) }

    /// The watch cookie of the command that made a temporary snapshot; nil for any other snapshot.
    static func creatorCookie(_ name: Name) -> UInt64? {
        guard name.utf8.starts(with: copyPrefix.utf8),
            let cookie = UInt64(name.text.dropFirst(copyPrefix.count), radix: 16),
            nameOfCopy(cookie) == name
        else { return nil }
        return cookie
    }

    var isOfCopy: Bool { Self.creatorCookie(name) != nil }

    /// True if the snapshot exists only while a command copies or migrates the image, or until the next backup or
    /// round of the mirror. Users need not see it.
    public var isTemporary: Bool { isOfCopy || isOfMove || service != nil }
}

extension Images {
    /// Removes the snapshots of commands that were killed while they copied the image.
    func removeStaleCopySnapshots(of info: ImageInfo) async throws(RBDError) {
        let copies = info.header.snapshots.filter(\.isOfCopy)
        guard !copies.isEmpty, info.header.move == nil else { return }
        let watchers = try await liveWatchers(try await watchers(of: info), ofHeader: info.id, info.name)
        for copy in copies where !watchers.contains(where: { $0.cookie == ImageSnapshot.creatorCookie(copy.name) }) {
            do throws(RBDError) { try await deleteSnapshot(copy, info) } catch {
                // Another command is removing the snapshot.
                guard error.errno == Errno.busy else { throw error }
            }
        }
    }

    /// Lets `body` copy a consistent view of an image, by passing it the name of a temporary snapshot. If none can be
    /// made, `body` gets nil and copies the live image. `report` then receives the reason if a client may be writing.
    public static func withConsistentView<Result>(
        _ name: Name, in pool: RADOSPool, report: (String) -> Void, _ body: (Name?) async throws -> Result
    ) async throws -> Result {
        let images = Images(pool: pool)
        let info = try await images.info(name)
        // Only the mirror writes to such an image, and a copy is consistent only in its base.
        if let mirror = info.header.mirror, mirror.role != .primary {
            return try await body(mirror.isCopy ? mirror.base : nil)
        }
        let watch: ObjectWatch
        do { watch = try await pool.watch(info.headerObject) { $0.nonOwnerReply } } catch {
            guard images.mayCopyWithoutSnapshot(error.errno) else { throw RBDError(error, images.shown(name)) }
            try await images.warnOfWriters(report, info, error.description)
            return try await body(nil)
        }
        do {
            let result = try await images.withConsistentView(info, watch, report, body)
            await watch.close()
            return result
        } catch {
            await watch.close()
            throw error
        }
    }

    private func withConsistentView<Result>(
        _ info: ImageInfo, _ watch: ObjectWatch, _ report: (String) -> Void, _ body: (Name?) async throws -> Result
    ) async throws -> Result {
        let name = ImageSnapshot.nameOfCopy(watch.cookie)
        do throws(RBDError) {
            try await removeStaleCopySnapshots(of: info)
            try await makeSnapshot(name, of: info.name)
        } catch {
            guard mayCopyWithoutSnapshot(error.errno) else { throw error }
            try await warnOfWriters(report, info, error.description)
            return try await body(nil)
        }
        // This also runs when this task was cancelled.
        let forget: @Sendable () async -> Void = {
            guard let header = try? await header(of: info.id, info.name),
                let made = header.snapshots.first(where: { $0.name == name })
            else { return }
            try? await removeSnapshot(made, of: ImageInfo(name: info.name, id: info.id, header: header))
        }
        do {
            let result = try await body(name)
            await Task { await forget() }.value
            return result
        } catch {
            await Task { await forget() }.value
            throw error
        }
    }

    /// A client that may not make snapshots can still read. The same applies when there is no space for them, or when
    /// another client prevents them.
    private func mayCopyWithoutSnapshot(_ errno: Int32) -> Bool {
        [
            Errno.notPermitted, Errno.accessDenied, Errno.noSpace, Errno.quota, Errno.busy, Errno.timedOut,
            Errno.notSupported,
        ].contains(errno)
    }

    private func warnOfWriters(_ report: (String) -> Void, _ info: ImageInfo, _ why: String) async throws(RBDError) {
        let users = try await openers(of: info).compactMap(\.watcher)
        guard let user = users.first else { return }
        report(
            "image '\(shown(info.name))' is copied while "
                + "\(await describeWatchers([user], ofHeader: info.id, info.name)) may write to it, so the copy may "
                + "be inconsistent: no snapshot could be made for it (\(why))")
    }
}

// Former names, which programs may still use.
extension Images {
    @available(*, deprecated, renamed: "withConsistentView(_:in:report:_:)")
    public static func atOneMoment<Result>(
        _ name: Name, in pool: RADOSPool, report: (String) -> Void, _ body: (Name?) async throws -> Result
    ) async throws -> Result {
        try await withConsistentView(name, in: pool, report: report, body)
    }
}
