import Protocol
import RADOS
import Wire

/// Extent queries, which are split among the image's objects.
extension Image {
    /// Handles one object's reply to an extent query.
    func handleExtentReply(_ errno: Int32, _ output: Bytes?, _ index: Int, part: UInt64) {
        guard case .map(let query, let isOne) = requests[index].kind else { return }
        let object = requests[index].firstObject + part
        let (start, length) = range(of: requests[index], in: object)
        switch errno {
        case 0:
            do throws(WireError) {
                let extents = try extents(query, output ?? .empty)
                requests[index].parts[Int(part)] = DepthExtent.encode(extents)
            } catch {
                return recordFailure(index, Errno.inputOutput)
            }
        case Errno.noEntry: break
        // An older OSD does not support this query, so the whole range counts as data.
        case Errno.notSupported:
            requests[index].parts[Int(part)] = DepthExtent.encode([.init(range: start..<start + length, depth: 1)])
        default: return recordFailure(index, errno)
        }
        // A long result is cut short, except in a striped image, where all objects must reply first.
        guard !requests[index].isSubmitted, !layout.isStriped else { return }
        requests[index].extentBytes += requests[index].parts[Int(part)]?.count ?? 0
        if requests[index].extentBytes >= ImageLimits.extentBytes {
            requests[index].lastObject = requests[index].next - 1
        }
        guard isOne, !requests[index].isSubmitted else { return }
        // If the first extent ends in or before this object, the caller does not need the rest. No other object was
        // queried before the first one replied.
        let first = extents(of: requests[index], requests[index].firstObject)
        let this = extents(of: requests[index], object)
        if first.count > 1 || this.count > 1 || first[0].depth != this[0].depth {
            requests[index].lastObject = requests[index].next - 1
        }
    }

    /// The ranges of an object that match the query.
    private func extents(_ query: ImageQuery, _ output: Bytes) throws(WireError) -> [DepthExtent] {
        // The result may be a combination of several replies.
        var isCombined = layering != nil
        if case .hasChanged = query { isCombined = true }
        guard !isCombined else { return try DepthExtent.decode(output) }
        return try ObjectExtents.decode(output).map { DepthExtent(range: $0, depth: 1) }
    }

    /// The combined extents of all objects that were queried.
    func extents(of request: Request) -> [ImageExtent] {
        if layout.isStriped { return stripedExtents(of: request) }
        var result: [ImageExtent] = []
        for object in request.firstObject...request.lastObject {
            for extent in extents(of: request, object) {
                if let last = result.last, last.depth == extent.depth {
                    result[result.count - 1].length += extent.length
                } else {
                    result.append(extent)
                }
            }
        }
        return result
    }

    /// The extents that one object returned for its part of a request.
    private func extents(of request: Request, _ object: UInt64) -> [ImageExtent] {
        let (start, length) = range(of: request, in: object)
        let answer = request.parts[Int(object - request.firstObject)]
        var result: [ImageExtent] = []
        var position = start
        for extent in answer.flatMap({ try? DepthExtent.decode($0) }) ?? [] {
            let (from, to) = (max(extent.range.lowerBound, position), min(extent.range.upperBound, start + length))
            guard from < to else { continue }
            if from > position { result.append(ImageExtent(length: from - position, isSo: false)) }
            result.append(ImageExtent(length: to - from, depth: extent.depth))
            position = to
        }
        if position < start + length { result.append(ImageExtent(length: start + length - position, isSo: false)) }
        return result
    }
}
