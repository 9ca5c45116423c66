import RBD

/// The ranges in which a state of an image in Ceph may differ from an earlier snapshot, or from an empty image.
struct CandidateRanges {
    private let image: CephImage
    private let state: CephImageState
    private let base: CephImageState.Snapshot?
    private let source: SourceImage
    private var former: (image: CephImage, overlap: UInt64)?

    init(of image: CephImage, _ state: CephImageState, since base: CephImageState.Snapshot?, in source: SourceImage) {
        (self.image, self.state, self.base, self.source) = (image, state, base, source)
    }

    mutating func changes(in window: Range<UInt64>) async throws -> RangeSet<UInt64> {
        // For a striped image, only whole stripes of objects are certain.
        let unit = state.layout.stripeCount > 1 ? state.layout.objectSize * state.layout.stripeCount : 1
        let whole = window.lowerBound / unit * unit..<window.upperBound
        var found = try await image.changes(since: base?.name, in: whole, withParent: base == nil)
        if let base { found.formUnion(try await hiddenParentData(since: base, in: whole)) }
        let widened = found.ranges.map { $0.lowerBound / unit * unit..<($0.upperBound + unit - 1) / unit * unit }
        return RangeSet(widened).intersection(RangeSet(window))
    }

    /// librbd does not list a discard of data that a clone has only had from its parent.
    private mutating func hiddenParentData(since base: CephImageState.Snapshot, in window: Range<UInt64>) async throws
        -> RangeSet<UInt64>
    {
        if former == nil {
            let opened = try await source.open(at: base.id)
            former = (opened, try await opened.state().overlap)
        }
        guard let former, case let shown = window.clamped(to: 0..<former.overlap), !shown.isEmpty else {
            return RangeSet()
        }
        return try await former.image.changes(since: nil, in: shown, withParent: true)
            .subtracting(try await image.changes(since: nil, in: shown, withParent: true))
    }
}
