/// One object from each of several equal parts of an image.
struct ObjectSample {
    private static let limit: UInt64 = 256

    /// `weight` is the number of objects in the part.
    let members: [(object: UInt64, weight: UInt64)]

    init(of objects: UInt64) {
        let parts = min(objects, Self.limit)
        members = (0..<parts).map { part in
            let first = objects * part / parts, weight = objects * (part + 1) / parts - first
            // File systems spread their metadata evenly, so a fixed place in each part would meet all of it, or none.
            let place = (part &* 0x9e37_79b9_7f4a_7c15).multipliedFullWidth(by: weight).high
            return (first + place, weight)
        }
    }
}
