import Protocol
import RADOS
import Wire

/// What an open image knows about its parent, and how that changes.
extension Image {
    /// The layers of an image that is being opened; nil for an image that shows only its own data.
    static func layering(of info: ImageInfo, at snapshot: ImageSnapshot?) -> Layering? {
        let parent = snapshot == nil ? info.header.parent : snapshot?.parent
        // When an image was flattened recently, some clients may still look in its parent for unmarked blocks.
        let marked = (parent ?? (snapshot == nil ? info.header.flattened : nil))?.overlap
        guard let marked, marked > .zero else { return nil }
        precondition(parent == nil || !info.layers.isEmpty, "image \(info.id) was opened without its parent")
        return Layering(
            prefix: Array(info.header.objectPrefix.utf8), layout: info.header.layout,
            overlap: parent?.overlap.rawValue ?? 0, marked: marked.rawValue,
            hasWholeObjects: info.header.hasWholeObjects, below: parent == nil ? [] : info.layers)
    }

    /// Applies what the header says about the parent. True if that has changed, so that earlier requests may not follow it.
    func followParent(_ header: ImageHeader) -> Bool {
        overlaps = header.overlaps
        guard let layering else { return false }
        let overlap = snapshot.map { overlaps[$0.id] ?? 0 } ?? header.parent?.overlap.rawValue ?? 0
        // It grows again if a command that made the image smaller must undo this.
        guard overlap != layering.layers[0].overlap else { return false }
        layering.layers[0].overlap = overlap
        // An image that was flattened continues to mark what it writes, because other clients may not know yet.
        if header.parent != nil, snapshot == nil { layering.marked = overlap }
        return true
    }
}
