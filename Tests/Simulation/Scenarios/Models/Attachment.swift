/// The right of one holder to use an image.
package final class Attachment {
    let holder: String
    /// A command to remove it has begun, and was not refused.
    package internal(set) var mayBeRemoved = false
    /// When its removal was acknowledged. No write of its holder may be applied afterwards.
    package internal(set) var removal: Int?

    init(holder: String) { self.holder = holder }
}
