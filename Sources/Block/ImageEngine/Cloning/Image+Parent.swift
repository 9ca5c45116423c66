import Protocol
import RADOS
import Wire

/// Tracks the parent of an open image.
extension Image {
    /// The layers of an image that is being opened; nil for an image that shows only its own data.
    static func layering(of info: ImageInfo, at snapshot: ImageSnapshot?) -> Layering? {
        let parent = snapshot == nil ? info.header.parent : snapshot?.parent
        // After a recent flatten, some clients may still read unmarked blocks from the parent.
        let marked = (parent ?? (snapshot == nil ? info.header.flattened : nil))?.overlap
        guard let marked, marked > .zero else { return nil }
        precondition(parent == nil || !info.layers.isEmpty, "image \(info.id) was opened without its parent")
        return Layering(
            prefix: Array(info.header.objectPrefix.utf8), layout: info.header.layout,
            overlap: parent?.overlap.rawValue ?? 0, marked: marked.rawValue,
            hasWholeObjects: info.header.hasWholeObjects, below: parent == nil ? [] : info.layers)
    }

    /// Applies the parent from the header. True if the parent has changed, so that requests in flight may use the old
    /// one.
    func applyParent(_ header: ImageHeader) -> Bool {
        overlaps = header.overlaps
        guard let layering else { return false }
        let overlap = snapshot.map { overlaps[$0.id] ?? 0 } ?? header.parent?.overlap.rawValue ?? 0
        // The overlap grows again if a shrink has to be undone.
        guard overlap != layering.layers[0].overlap else { return false }
        layering.layers[0].overlap = overlap
        // After a flatten, writes still mark their blocks, because other clients might not know of the flatten yet.
        if header.parent != nil, snapshot == nil { layering.marked = overlap }
        return true
    }
}
