/// One object from each of several parts of an image.
struct ObjectSample {
    private static let limit: UInt64 = 256

    /// `weight` is the number of objects in the part.
    let members: [(object: UInt64, weight: UInt64)]

    init(of objects: UInt64) {
        // Even an empty disk has a partition table, so its first and last object stand only for themselves.
        guard objects > Self.limit else {
            members = (0..<objects).map { ($0, 1) }
            return
        }
        let (inner, parts) = (objects - 2, Self.limit - 2)
        members =
            [(0, 1), (objects - 1, 1)]
            + (0..<parts).map { part in
                let first = inner * part / parts, weight = inner * (part + 1) / parts - first
                // File systems spread their metadata evenly, so a fixed place in each part would meet all of it, or none.
                let place = ((part + 1) &* 0x9e37_79b9_7f4a_7c15).multipliedFullWidth(by: weight).high
                return (1 + first + place, weight)
            }
    }
}
