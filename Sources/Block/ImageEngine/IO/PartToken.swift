import Wire

/// The part of an image request that falls in one object.
struct RequestPart: Hashable {
    /// The request's slot in the image.
    let slot: Int32
    /// The part's index, counted from the request's first object.
    let number: UInt32
}

/// The purpose of a request to the cluster, packed into the token that comes back with its reply.
enum PartToken {
    /// A request part that goes directly to its object.
    case part(RequestPart)
    case header(HeaderRequest)
    /// A request of a clone to its layers, by its number in `Layering`.
    case layer(query: Int)
    /// A query of an `ObjectComparison`, by the number of the comparison.
    case comparison(Int)

    /// The token's upper half is a request's slot, or one of these negative numbers.
    private enum Kind { static let (header, layer, comparison) = (Int32(-1), Int32(-2), Int32(-3)) }

    init(_ packed: UInt64) {
        let upper = Int32(bitPattern: UInt32(truncatingIfNeeded: packed >> 32))
        let lower = UInt32(truncatingIfNeeded: packed)
        switch upper {
        case 0...: self = .part(RequestPart(slot: upper, number: lower))
        case Kind.layer: self = .layer(query: Int(lower))
        case Kind.comparison: self = .comparison(Int(lower))
        default:
            guard upper == Kind.header, let request = HeaderRequest(rawValue: lower) else {
                preconditionFailure("unexpected reply to \(packed)")
            }
            self = .header(request)
        }
    }

    var packed: UInt64 {
        let (upper, lower) =
            switch self {
            case .part(let part): (part.slot, part.number)
            case .header(let request): (Kind.header, request.rawValue)
            case .layer(let query): (Kind.layer, UInt32(query))
            case .comparison(let number): (Kind.comparison, UInt32(number))
            }
        return UInt64(UInt32(bitPattern: upper)) << 32 | UInt64(lower)
    }
}

/// A request on the header of an image.
enum HeaderRequest: UInt32 {
    /// Renews the watch and reads the header.
    case renew
    case unwatch
    /// Only renews the watch.
    case keep
    /// Acknowledges a change notification, once the change is applied.
    case acknowledge
    /// Gives up the ownership, and keeps the watch.
    case release
}
