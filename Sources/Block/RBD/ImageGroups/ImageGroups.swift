import Protocol
import RADOS
import Storage
import Wire

/// Groups of images in a pool or namespace, whose snapshots are made at one moment.
///
/// `rbd_group_directory` has the names of groups with their ids. `rbd_group_header.ID` has the images and snapshots of
/// a group, and the header of each image names its group.
public struct ImageGroups: Sendable {
    let store: ImageStore
    /// The pool's id, which is part of RBD's entries.
    let pool: PoolID
    /// The ids that the names of a group and of its snapshot must still stand for.
    var pin: (group: String, snapshotID: String?)?

    /// The groups in the same pool and namespace as `images`.
    public init(_ images: Images, pool: PoolID) { (store, self.pool) = (images.store, pool) }

    package init(_ store: ImageStore) { (self.store, pool) = (store, store.poolID) }

    static let directory = ObjectName("rbd_group_directory")
    static func header(_ id: String) -> ObjectName { ObjectName("rbd_group_header." + id) }

    // MARK: Names

    /// The names of all groups, sorted.
    public func list() async throws(RBDError) -> [Name] {
        let prefix = ImageNaming.nameKey("")
        return try await store.entries(of: Self.directory, prefix: prefix, "the groups of '\(store.pool.name)'") {
            entry throws(WireError) in Name(String(entry.key[prefix.count..<entry.key.count]))
        }
    }

    /// The id of a group. Throws ENOENT when there is none of this name.
    package func id(of name: Name) async throws(RBDError) -> String {
        let key = ImageNaming.nameKey(name)
        let found = try await store.entries(of: Self.directory, prefix: key, "group '\(displayName(name))'") {
            entry throws(WireError) -> (Bytes, String) in
            var value = ByteReader(entry.value)
            return (entry.key, try value.readString(atMost: 64))
        }
        guard let id = found.first(where: { $0.0 == key })?.1 else {
            throw RBDError(errno: Errno.noEntry, "group '\(displayName(name))' does not exist")
        }
        guard id == pin?.group ?? id else { throw .replaced(displayName(name)) }
        return id
    }

    /// Makes a group. Throws EEXIST when there is one of this name.
    public func create(_ name: Name) async throws(RBDError) {
        try Self.validateName(name)
        try await create(name, id: ImageNaming.hexadecimal(store.randomID()))
    }

    func create(_ name: Name, id: String) async throws(RBDError) {
        let steps: [ObjectOperation] =
            [.create(exclusive: false), .compareOmap(key: ImageNaming.nameKey(name), expected: nil)]
            + addEntryOperations(name, id)
        guard try await store.performGuarded(steps, on: Self.directory, name) else { throw groupExistsError(name) }
    }

    /// Gives a group another name. Throws EEXIST when that is taken.
    public func rename(_ name: Name, to other: Name) async throws(RBDError) {
        try Self.validateName(other)
        let id = try await id(of: name)
        let steps: [ObjectOperation] =
            [
                .compareOmap(key: ImageNaming.nameKey(name), expected: ImageNaming.string(id)),
                .compareOmap(key: ImageNaming.nameKey(other), expected: nil),
                .removeOmap(keys: [ImageNaming.nameKey(name)]),
            ] + addEntryOperations(other, id)
        guard try await store.performGuarded(steps, on: Self.directory, name) else { throw groupExistsError(other) }
    }

    /// Removes a group with its snapshots; its images stay. A retry completes it after a crash.
    public func remove(_ name: Name) async throws(RBDError) {
        let id = try await id(of: name)
        for snapshot in try await snapshots(ofID: id) { try await removeOrKeep(snapshot, ofID: id, name) }
        for member in try await members(ofID: id) { try await detachMember(member, from: id) }
        try await store.removeObject(Self.header(id), name)
        _ = try await store.performGuarded(
            [
                .compareOmap(key: ImageNaming.nameKey(name), expected: ImageNaming.string(id)),
                .removeOmap(keys: [ImageNaming.nameKey(name), ImageNaming.idKey(id)]),
            ], on: Self.directory, name)
    }

    private func addEntryOperations(_ name: Name, _ id: String) -> [ObjectOperation] {
        [
            .setOmap(entries: [
                KeyValue(ImageNaming.nameKey(name), ImageNaming.string(id)),
                KeyValue(ImageNaming.idKey(id), ImageNaming.string(name)),
            ])
        ]
    }

    private func groupExistsError(_ name: Name) -> RBDError {
        RBDError(errno: Errno.exists, "group '\(displayName(name))' already exists: choose another name")
    }

    static func validateName(_ name: Name) throws(RBDError) {
        try ImageSpec.check(name, "group")
        guard name.utf8.count <= ImageLimits.nameBytes else {
            throw .invalid(
                "group name of \(name.utf8.count) bytes is too long: the limit is \(ImageLimits.nameBytes) bytes")
        }
    }

    func displayName(_ name: Name) -> String { store.displayName(name) }

    // MARK: Images

    /// An image of a group.
    struct Member: Hashable, Sendable {
        var id: String
        /// False for an image that an interrupted command has added only in part.
        var isAttached: Bool
    }

    private func memberKey(_ id: String) -> Bytes {
        Bytes("image_" + ImageNaming.hexadecimal(UInt64(bitPattern: pool.rawValue)) + "_" + id)
    }

    /// The entry in an image's header that names its group.
    private func encodeMembership(_ id: String) -> Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeString(id)
                w.writeI64(pool.rawValue)
            }
        }
    }

    /// The images of a group, in the order of their ids.
    func members(ofID id: String) async throws(RBDError) -> [Member] {
        let prefix = memberKey("")
        return try await store.entries(of: Self.header(id), prefix: prefix, "the images of a group") {
            entry throws(WireError) in
            Member(id: String(entry.key[prefix.count..<entry.key.count]), isAttached: entry.value == Bytes([0]))
        }
    }

    /// The names of a group's images, sorted.
    public func images(of name: Name) async throws(RBDError) -> [Name] {
        var names: [Name] = []
        for member in try await members(ofID: try await id(of: name)) where member.isAttached {
            if let name = try await store.name(of: member.id) { names.append(name) }
        }
        return names.sorted()
    }

    /// Adds an image to a group. Throws EEXIST if the image is already in a group. First, the group lists the image as
    /// an incomplete member. Then the image's header records the group. Finally, the group marks the member as
    /// complete.
    public func add(_ image: Name, to name: Name) async throws(RBDError) {
        let (group, info) = (try await id(of: name), try await store.info(image))
        try store.require(.addToGroup, on: info)
        if info.header.isInGroup { _ = try await detachFromRemovedGroup(info) }
        func addEntryOperations(_ state: UInt8) -> [ObjectOperation] {
            [.create(exclusive: false), .setOmap(entries: [KeyValue(memberKey(info.id), Bytes([state]))])]
        }
        guard try await !members(ofID: group).contains(Member(id: info.id, isAttached: true)) else {
            throw RBDError(
                errno: Errno.exists, "image '\(displayName(image))' is in group '\(displayName(name))' already")
        }
        try await store.perform(addEntryOperations(1), on: Self.header(group), name)
        for expected in [nil, encodeMembership(group)] as [Bytes?] {
            let steps: [ObjectOperation] = [
                .assertExists, .compareOmap(key: ImageNaming.removing, expected: nil),
                info.header.trashGuard,
                .compareOmap(key: ImageNaming.move, expected: nil),
                .compareOmap(key: ImageNaming.group, expected: expected),
                .setOmap(entries: [KeyValue(ImageNaming.group, encodeMembership(group))]),
            ]
            guard try await store.performGuarded(steps, on: info.headerObject, image) else { continue }
            if await store.pool.level.supports(.groupsInTrash) {
                let mark = KeyValue(ImageNaming.groupedKey(info.id), .empty)
                try await store.perform(
                    [.create(exclusive: false), .setOmap(entries: [mark])], on: ImageNaming.trash, name)
            }
            return try await store.perform(addEntryOperations(0), on: Self.header(group), name)
        }
        try await store.perform([.removeOmap(keys: [memberKey(info.id)])], on: Self.header(group), name)
        throw RBDError(
            errno: Errno.exists, "image '\(displayName(image))' is in another group: remove it from that group first")
    }

    /// Removes an image from a group. The group's snapshots of it stay. Throws ENOENT when it is not in the group.
    public func remove(_ image: Name, from name: Name) async throws(RBDError) {
        let (group, info) = (try await id(of: name), try await store.info(image))
        guard let member = try await members(ofID: group).first(where: { $0.id == info.id }) else {
            throw RBDError(errno: Errno.noEntry, "image '\(displayName(image))' is not in group '\(displayName(name))'")
        }
        try await detachMember(member, from: group)
    }

    /// True if the image's group was removed while the image was being added to it. In that case, this removes the
    /// group from the image's header.
    func detachFromRemovedGroup(_ info: ImageInfo) async throws(RBDError) -> Bool {
        let header = info.headerObject
        guard let (entry, group, place) = try await storedMembership(of: info) else { return true }
        guard place == pool.rawValue else { return false }
        let key = ImageNaming.idKey(group)
        let groups = try await store.entries(of: Self.directory, prefix: key, "the groups of '\(store.pool.name)'") {
            $0.key
        }
        guard !groups.contains(key) else { return false }
        try await removeGroupMark(of: info.id)
        _ = try await store.performGuarded(
            [.assertExists, .compareOmap(key: entry.key, expected: entry.value), .removeOmap(keys: [entry.key])],
            on: header, info.name)
        return true
    }

    /// The name of an image's group, and the ids of all its images; nil if it is in none.
    package func group(of info: ImageInfo) async throws(RBDError) -> (name: Name, images: [String])? {
        guard info.header.isInGroup, let id = try await storedMembership(of: info)?.group,
            let name = try await name(ofID: id)
        else { return nil }
        return (name, try await members(ofID: id).filter(\.isAttached).map(\.id))
    }

    /// The entry in an image's header that names its group.
    private func storedMembership(of info: ImageInfo) async throws(RBDError) -> (
        entry: KeyValue, group: String, pool: Int64
    )? {
        let header = info.headerObject
        let found = try await store.entries(of: header, prefix: ImageNaming.group, "image '\(displayName(info.name))'")
        {
            entry throws(WireError) -> (entry: KeyValue, group: String, pool: Int64) in
            var reader = ByteReader(entry.value)
            let (group, pool) = try reader.versioned("group of an image", supported: 1) { r, _ throws(WireError) in
                (try r.readString(atMost: 64), try r.readI64())
            }
            return (entry, group, pool)
        }
        return found.first { $0.entry.key == ImageNaming.group }
    }

    private func removeGroupMark(of id: String) async throws(RBDError) {
        _ = try await store.performGuarded(
            [.assertExists, .removeOmap(keys: [ImageNaming.groupedKey(id)])], on: ImageNaming.trash, Name(id))
    }

    func detachMember(_ member: Member, from group: String) async throws(RBDError) {
        let steps: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.group, expected: encodeMembership(group)),
            .removeOmap(keys: [ImageNaming.group]),
        ]
        // An incomplete member may belong to another group, which then needs the mark.
        let wasMember = try await store.performGuarded(steps, on: ImageNaming.header(member.id), Name(member.id))
        if wasMember || member.isAttached { try await removeGroupMark(of: member.id) }
        _ = try await store.performGuarded(
            [.assertExists, .removeOmap(keys: [memberKey(member.id)])], on: Self.header(group), Name(member.id))
    }

    /// Takes an image out of its group if that group no longer exists. Returns the updated image.
    func leaveGroupIfRemoved(_ info: ImageInfo) async throws(RBDError) -> ImageInfo {
        var info = info
        if info.header.isInGroup, try await detachFromRemovedGroup(info) {
            info.header.isInGroup = false
        }
        return info
    }
}
