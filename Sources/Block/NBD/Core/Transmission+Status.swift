/// A block status request. Each metadata context that the client has selected replies separately.
struct StatusRequest {
    let length: UInt64
    /// Only one extent is wanted.
    let isOne: Bool
    /// The number of contexts that have not replied yet.
    var left: Int
    /// True once a context has failed, which makes the other replies useless.
    var hasFailed = false
}

extension Transmission {
    func submitStatus(_ header: RequestHeader, to export: some Export) {
        let reply = allocateSlot(header)
        let isOne = header.flags.contains(.requestOne)
        statuses[reply.slot] = StatusRequest(length: header.length, isOne: isOne, left: negotiated.contexts.count)
        for (number, context) in negotiated.contexts.enumerated() {
            export.status(
                of: context, offset: header.offset, length: header.length, isOne: isOne,
                reply: StatusReply(reply: reply, transmission: self, context: UInt32(number)))
        }
    }

    func complete(_ reply: StatusReply, _ response: Result<[StatusExtent], IOFailure>) {
        guard var request = statuses.removeValue(forKey: reply.reply.slot) else {
            preconditionFailure("\(connection): an answer about the status of blocks that nobody has asked for")
        }
        request.left -= 1
        let isLast = request.left == 0
        let address = slots[Int(reply.reply.slot)].address
        switch response {
        case _ where isDisconnected: break
        case _ where request.hasFailed:
            if isLast { replies.appendEnd(to: address) }
        case .success(let extents):
            replies.append(Self.normalized(extents, request), of: reply.context, to: address, isLast: isLast)
        case .failure(let failure):
            request.hasFailed = true
            replies.appendFailure(failure, to: address, isLast: isLast)
        }
        if isLast { _ = releaseSlot(reply.reply) } else { statuses[reply.reply.slot] = request }
        signalPendingReply()
    }

    /// Prepares extents for the client: merges adjacent extents with equal flags, clips them to the requested range,
    /// and limits their number.
    private static func normalized(_ extents: [StatusExtent], _ request: StatusRequest) -> [StatusExtent] {
        var result: [StatusExtent] = []
        var left = request.length
        for extent in extents where left > 0 {
            precondition(extent.length > 0, "an extent without a length")
            let length = min(extent.length, left)
            left -= length
            if let last = result.last, last.flags == extent.flags {
                result[result.count - 1].length += length
            } else if result.count == (request.isOne ? 1 : Limits.statusExtents) {
                break
            } else {
                result.append(StatusExtent(length: length, flags: extent.flags))
            }
        }
        precondition(!result.isEmpty, "the status of blocks without an extent")
        return result
    }
}
