import Protocol
import RADOS
import Storage
import Wire

/// An image, and everything that reads through it, as seen at one moment.
///
/// Anybody may read the head and the snapshots of an ordinary image, also in the trash. A final image has no head, and
/// only its clones read its hidden snapshots. Such a snapshot gets no new clones, and a clone loses blocks of its own
/// only by a rollback to one of its snapshots. So what nobody can read stays unreadable.
///
/// What `nacre undo` can bring back counts as readable, and so does whatever cannot be found out.
struct ImageReaders: Sendable {
    /// The images that were loaded before, so that a chain of ancestors reads each header once.
    typealias Cache = [ImagePlace: ImageReaders]

    private let store: ImageStore
    let info: ImageInfo
    /// The clones of each snapshot that nothing else reads.
    private var clones: [SnapID: [ImageReaders]] = [:]
    /// True if all sessions of the head can confirm that they no longer read its own blocks from the parent.
    private var canAskSessions = false
    /// Changes whenever more data may have become unreadable, except by the writes of sessions that are still open.
    private(set) var digest: UInt32
    /// True if one of the readers is open.
    private(set) var hasSessions = false

    private var isFinal: Bool { info.header.formerSize != nil }

    private init(_ info: ImageInfo, in store: ImageStore) {
        (self.store, self.info, digest) = (store, info, Checksum.crc32c(Bytes(info.id)))
    }

    // MARK: Loading

    /// Nil if the image does not exist.
    static func load(_ id: String, _ name: Name, in store: ImageStore, _ cache: inout Cache) async throws(RBDError)
        -> ImageReaders?
    {
        let place = ImagePlace(id, in: store)
        if let known = cache[place] { return known }
        // The version is read first, so that a later change of the header changes the next digest.
        let status = try await store.queryIfExists([.stat], on: ImageNaming.header(id), name, "its header") {
            $0.first ?? .empty
        }
        guard let status, let info = try await store.info(withID: id, name) else { return nil }
        var readers = ImageReaders(info, in: store)
        // A damaged header may name one of its ancestors as a clone.
        cache[place] = readers
        if readers.isFinal {
            try await readers.loadClones(&cache)
        } else {
            let sessions = try await readers.sessions()
            (readers.canAskSessions, readers.hasSessions) = (sessions != nil, sessions != [])
            readers.addToDigest(status)
        }
        cache[place] = readers
        return readers
    }

    private mutating func loadClones(_ cache: inout Cache) async throws(RBDError) {
        for snapshot in info.header.snapshots { addToDigest(snapshot.encoded) }
        let removed = info.header.snapshots.filter { $0.isHidden && !$0.isKept || $0.isBeingRemoved }
        guard !removed.isEmpty else { return }
        var found = Dictionary(uniqueKeysWithValues: removed.map { ($0.id, [ImageReaders]()) })
        do throws(RBDError) {
            for child in try await ImageClones(store).clones(of: info.id, info.name, at: nil).children
            where found[child.snap] != nil {
                let there = try await store.neighbour(child.pool, child.namespace, for: child.id)
                guard let clone = try await Self.load(child.id, Name(child.id), in: there, &cache) else { continue }
                found[child.snap]?.append(clone)
                addToDigest(ImageNaming.number(UInt64(clone.digest)))
                hasSessions = hasSessions || clone.hasSessions
            }
            clones = found
        } catch { guard Self.hidesTheAnswer(error) else { throw error } }
    }

    private mutating func addToDigest(_ bytes: Bytes) { digest = Checksum.crc32c(bytes, after: digest) }

    /// True if our key may not read a clone, or if a part of it was removed meanwhile.
    private static func hidesTheAnswer(_ error: RBDError) -> Bool {
        [Errno.notPermitted, Errno.accessDenied, Errno.noEntry, Errno.stale].contains(error.errno)
    }

    /// The header keys of the head's sessions. Nil if one cannot be asked: it is suspended, or a client of Ceph.
    private func sessions() async throws(RBDError) -> Set<Bytes>? {
        guard try await !store.watchers(of: info).contains(where: \.isOfCeph) else { return nil }
        var keys: Set<Bytes> = []
        for handle in try await ImageClients(store).openHandles(of: info) {
            if handle.watcher != nil {
                keys.insert(handle.key)
            } else if await !store.pool.isBlocklisted(handle.client) {
                return nil
            }
        }
        return keys
    }

    // MARK: What is read

    /// True if only clones read this snapshot.
    func isReadOnlyByClones(_ snap: SnapID) -> Bool { clones[snap] != nil }

    /// The parts of these ranges of the image that anybody can read at one of `snaps`.
    func readable(_ ranges: RangeSet<UInt64>, at snaps: [SnapID]) async throws(RBDError) -> RangeSet<UInt64> {
        guard snaps.allSatisfy(isReadOnlyByClones) else { return ranges }
        var unread = ranges
        for clone in snaps.lazy.flatMap({ clones[$0] ?? [] }) {
            if unread.isEmpty { break }
            unread.subtract(try await clone.inherited(unread))
        }
        return ranges.subtracting(unread)
    }

    /// The parts of these ranges that anybody can read from the parent through this image.
    private func inherited(_ ranges: RangeSet<UInt64>) async throws(RBDError) -> RangeSet<UInt64> {
        guard isFinal || Self.isSettled(info.header) else { return ranges }
        var unread = ranges
        for view in views {
            let end = (view.parent.overlap.rawValue + OwnBlocks.block - 1) / OwnBlocks.block * OwnBlocks.block
            var passing = unread.intersection(RangeSet(0..<end))
            if view.hidesParent { passing.subtract(try await owned(passing, at: view.snap)) }
            unread.subtract(try await readable(passing, at: [view.snap]))
        }
        return ranges.subtracting(unread)
    }

    /// The snapshots and the head, if they have a parent. `hidesParent` is true if no reader looks for a block in the
    /// parent that the image owns there. That is false for the snapshots of a clone of whole objects: a copy-up adds
    /// objects to them, and readers remember that these were missing.
    private var views: [(snap: SnapID, parent: ImageParent, hidesParent: Bool)] {
        let header = info.header
        var views = header.snapshots.filter { !$0.isBeingRemoved }.compactMap { snapshot in
            snapshot.parent.map { (snap: snapshot.id, parent: $0, hidesParent: !header.hasWholeObjects) }
        }
        if !isFinal, let parent = header.parent ?? header.flattened { views.append((.head, parent, canAskSessions)) }
        return views
    }

    /// False while a command may still bring back more of the parent.
    private static func isSettled(_ header: ImageHeader) -> Bool {
        !header.isShrinking && !header.isImporting && header.rollingBack == nil && header.move == nil
    }

    /// What the image owns of the objects that these ranges touch.
    private func owned(_ ranges: RangeSet<UInt64>, at snap: SnapID) async throws(RBDError) -> RangeSet<UInt64> {
        let (layout, prefix) = (info.header.layout, Array(info.header.objectPrefix.utf8))
        var owned = RangeSet<UInt64>()
        do throws(RBDError) {
            let objects = DataObjects(try await store.usingDataPool(info.header, info.name))
            for number in Set(ranges.ranges.flatMap(layout.objects)).sorted() {
                let object = ImageNaming.dataObject(prefix: prefix, number: number)
                let own = try await objects.readOwnBlocks(object, info.name, at: snap)
                owned.formUnion(layout.ranges(ownedBy: own, in: number))
            }
        } catch { guard Self.hidesTheAnswer(error) else { throw error } }
        return owned
    }

    // MARK: Confirming

    /// True if the answers of `readable` so far still hold, and hold for all sessions. False if a clone has changed
    /// since it was loaded: a new snapshot may lack blocks that the head had when it was asked.
    func confirm() async throws(RBDError) -> Bool {
        for clone in clones.sorted(by: { $0.key < $1.key }).flatMap(\.value) {
            guard try await clone.isFinal ? clone.confirm() : clone.confirmOrdinaryImage() else { return false }
        }
        return true
    }

    private func confirmOrdinaryImage() async throws(RBDError) -> Bool {
        let before = info.header
        guard let now = try await store.header(of: info.id, info.name),
            now.snapshotSequence == before.snapshotSequence, now.snapshots == before.snapshots,
            now.lastRollback == before.lastRollback, now.parents == before.parents,
            Self.isSettled(now) == Self.isSettled(before)
        else { return false }
        guard canAskSessions else { return true }
        guard let sessions = try await sessions() else { return false }
        if sessions.isEmpty { return true }
        let replies = try await ImageClients(store).notifyHeaderChanged(of: info, with: ImageNaming.parentLosesData)
        return sessions.isSubset(of: replies.aware)
    }
}

extension ImageLayout {
    /// The ranges of the image that are in these parts of an object.
    func ranges(ofParts parts: some Sequence<Range<UInt64>>, in object: UInt64) -> RangeSet<UInt64> {
        RangeSet(parts.flatMap { ranges(of: $0, in: object) })
    }

    func ranges(ownedBy own: OwnBlocks, in object: UInt64) -> RangeSet<UInt64> {
        ranges(ofParts: own.segments(in: 0..<objectSize).filter(\.isOwn).map(\.range), in: object)
    }
}
