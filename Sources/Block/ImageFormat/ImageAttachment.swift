import Wire

/// The right of one holder, such as a host, to use an image. Its clients present the number.
public struct ImageAttachment: Hashable, Sendable {
    /// A number that no other attachment of the image has ever had.
    public let number: UInt64
    /// The holder's name, for display.
    public let holder: Name
    /// True if the holder may only read.
    public let isReadOnly: Bool
    /// True once a removal has begun. The holder must not start new writes, but its earlier writes might still arrive.
    public fileprivate(set) var isBeingRemoved = false
    /// The snapshot that the holder may read, instead of the image itself.
    package fileprivate(set) var snapshot: SnapID?
    package fileprivate(set) var options = Options()

    /// What can be added to an attachment later.
    package struct Options: Hashable, Sendable {
        /// If set, an NVMe host must also present this id.
        package var hostID: UniqueID?
        /// True if the holder's writes wait for space instead of failing.
        package var waitsForSpace: Bool

        package init(hostID: UniqueID? = nil, waitsForSpace: Bool = false) {
            (self.hostID, self.waitsForSpace) = (hostID, waitsForSpace)
        }

        package func admits(host id: UniqueID) -> Bool { hostID ?? id == id }
    }

    /// True if the holder is an NVMe host, which presents its name instead of the number.
    package var isNVMe: Bool { Self.isNVMeHost(holder) }

    package static func isNVMeHost(_ holder: Name) -> Bool { holder.utf8.starts(with: "nqn.".utf8) }
}

/// The attachments of an image, as its header stores them.
package struct ImageAttachments: Hashable, Sendable {
    /// True if clients without an attachment may only read. The header then has the bit `ImageFeature.attached`.
    package var areRequired = false
    /// Those of the image itself, in the order of their numbers.
    package private(set) var all: [ImageAttachment] = []
    /// These do not affect who may write. Each ends with its snapshot, but stays stored until another one is added.
    package private(set) var ofSnapshots: [ImageAttachment] = []
    /// The highest number that was ever given.
    package private(set) var lastNumber: UInt64 = 0

    package init() {}

    package subscript(number: UInt64) -> ImageAttachment? {
        all.first { $0.number == number } ?? ofSnapshots.first { $0.number == number }
    }

    /// Whether a client with this attachment number may write. Nil stands for a client without an attachment.
    package func allowWrites(of number: UInt64?) -> Bool {
        guard let number else { return !areRequired }
        return self[number].map { !$0.isReadOnly && !$0.isBeingRemoved } ?? false
    }

    package mutating func add(_ holder: Name, isReadOnly: Bool, options: ImageAttachment.Options = .init())
        -> ImageAttachment
    {
        lastNumber += 1
        all.append(ImageAttachment(number: lastNumber, holder: holder, isReadOnly: isReadOnly, options: options))
        return all[all.count - 1]
    }

    package mutating func add(_ holder: Name, to snapshot: SnapID, options: ImageAttachment.Options = .init())
        -> ImageAttachment
    {
        lastNumber += 1
        ofSnapshots.append(
            ImageAttachment(number: lastNumber, holder: holder, isReadOnly: true, snapshot: snapshot, options: options))
        return ofSnapshots[ofSnapshots.count - 1]
    }

    /// Gives the snapshots new ids, and drops the attachments of those that get none.
    package mutating func renumberSnapshots(_ newID: (SnapID) -> SnapID?) {
        for index in ofSnapshots.indices { ofSnapshots[index].snapshot = ofSnapshots[index].snapshot.flatMap(newID) }
        ofSnapshots.removeAll { $0.snapshot == nil }
    }

    package mutating func beginRemoval(of number: UInt64) {
        for index in all.indices where all[index].number == number { all[index].isBeingRemoved = true }
    }

    package mutating func makeReadOnly(_ number: UInt64) {
        for (index, old) in all.enumerated() where old.number == number {
            all[index] = ImageAttachment(
                number: number, holder: old.holder, isReadOnly: true, isBeingRemoved: old.isBeingRemoved,
                options: old.options)
        }
    }

    package mutating func set(_ options: ImageAttachment.Options, of number: UInt64) {
        for index in all.indices where all[index].number == number { all[index].options = options }
        for index in ofSnapshots.indices where ofSnapshots[index].number == number {
            ofSnapshots[index].options = options
        }
    }

    package mutating func remove(_ number: UInt64) {
        all.removeAll { $0.number == number }
        ofSnapshots.removeAll { $0.number == number }
    }

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("attachments of an image", supported: 1) { r, version throws(WireError) in
            var found = ImageAttachments()
            (found.areRequired, found.lastNumber) = (try r.readBool(), try r.readU64())
            found.all = try r.readArray(atMost: OwnershipLimits.maxAttachments) { r throws(WireError) in
                ImageAttachment(
                    number: try r.readU64(), holder: try r.readName(atMost: OwnershipLimits.maxHolderBytes),
                    isReadOnly: try r.readBool(), isBeingRemoved: try r.readBool())
            }
            guard version > 1 else { return found }
            found.ofSnapshots = try r.readArray(atMost: OwnershipLimits.maxAttachments) { r throws(WireError) in
                ImageAttachment(
                    number: try r.readU64(), holder: try r.readName(atMost: OwnershipLimits.maxHolderBytes),
                    isReadOnly: true, snapshot: SnapID(try r.readU64()))
            }
            guard version > 2 else { return found }
            for attachment in found.all + found.ofSnapshots {
                let hostID = try r.readOptional { r throws(WireError) in try UniqueID(from: &r) }
                found.set(.init(hostID: hostID, waitsForSpace: try r.readBool()), of: attachment.number)
            }
            return found
        }
    }

    /// The value of `ImageNaming.attachments`; nil for an image that has never had or required any.
    package var stored: Bytes? {
        guard self != ImageAttachments() else { return nil }
        let options = (all + ofSnapshots).map(\.options)
        let version: UInt8 = options.contains { $0 != .init() } ? 3 : ofSnapshots.isEmpty ? 1 : 2
        return .encoding { writer in
            writer.versioned(version) { w in
                w.writeBool(areRequired)
                w.writeU64(lastNumber)
                w.writeArray(all) { w, attachment in
                    w.writeU64(attachment.number)
                    w.writeName(attachment.holder)
                    w.writeBool(attachment.isReadOnly)
                    w.writeBool(attachment.isBeingRemoved)
                }
                guard version > 1 else { return }
                w.writeArray(ofSnapshots) { w, attachment in
                    w.writeU64(attachment.number)
                    w.writeName(attachment.holder)
                    w.writeU64(attachment.snapshot?.rawValue ?? 0)
                }
                for option in options where version > 2 {
                    w.writeOptional(option.hostID) { $1.encode(into: &$0) }
                    w.writeBool(option.waitsForSpace)
                }
            }
        }
    }
}
