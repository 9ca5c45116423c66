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
}

/// The attachments of an image, as its header stores them.
package struct ImageAttachments: Hashable, Sendable {
    /// True if clients without an attachment may only read. The header then has the bit `ImageFeature.attached`.
    package var areRequired = false
    /// In the order of their numbers.
    package private(set) var all: [ImageAttachment] = []
    /// The highest number that was ever given.
    package private(set) var lastNumber: UInt64 = 0

    package init() {}

    package subscript(number: UInt64) -> ImageAttachment? { all.first { $0.number == number } }

    /// Whether a client with this attachment number may write. Nil stands for a client without an attachment.
    package func allowWrites(of number: UInt64?) -> Bool {
        guard let number else { return !areRequired }
        return self[number].map { !$0.isReadOnly && !$0.isBeingRemoved } ?? false
    }

    package mutating func add(_ holder: Name, isReadOnly: Bool) -> ImageAttachment {
        lastNumber += 1
        all.append(ImageAttachment(number: lastNumber, holder: holder, isReadOnly: isReadOnly))
        return all[all.count - 1]
    }

    package mutating func beginRemoval(of number: UInt64) {
        for index in all.indices where all[index].number == number { all[index].isBeingRemoved = true }
    }

    package mutating func remove(_ number: UInt64) { all.removeAll { $0.number == number } }

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("attachments of an image", supported: 1) { r, _ throws(WireError) in
            var found = ImageAttachments()
            (found.areRequired, found.lastNumber) = (try r.readBool(), try r.readU64())
            found.all = try r.readArray(atMost: OwnershipLimits.maxAttachments) { r throws(WireError) in
                ImageAttachment(
                    number: try r.readU64(), holder: try r.readName(atMost: OwnershipLimits.maxHolderBytes),
                    isReadOnly: try r.readBool(), isBeingRemoved: try r.readBool())
            }
            return found
        }
    }

    /// The value of `ImageNaming.attachments`; nil for an image that has never had or required any.
    package var stored: Bytes? {
        guard self != ImageAttachments() else { return nil }
        return .encoding { writer in
            writer.versioned(1) { w in
                w.writeBool(areRequired)
                w.writeU64(lastNumber)
                w.writeArray(all) { w, attachment in
                    w.writeU64(attachment.number)
                    w.writeName(attachment.holder)
                    w.writeBool(attachment.isReadOnly)
                    w.writeBool(attachment.isBeingRemoved)
                }
            }
        }
    }
}
