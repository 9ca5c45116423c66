import Protocol
import Storage
import Wire

extension PlacementGroup {
    /// Lists the PG's objects, for a request with no other steps. The output has the names, the cursor, and the number
    /// of hash bits that the objects share. That number defines the hash range of the listing.
    func handleListRequest(
        _ request: OperationRequest, _ client: SessionID, after: ObjectID?, prefix: Bytes, limit: UInt32
    ) {
        guard request.steps.count == 1, limit > 0 else { return sendReply(request, client, errno: Errno.invalid) }
        var objects = host.objects(in: range, after: after, limit: Int(limit))
        if !missing.isEmpty {
            // Missing objects exist too, so they are listed.
            let missingItems = missing.keys.filter { object in after.map { object > $0 } ?? true }
            objects = Array(Set(objects).union(missingItems).sorted().prefix(Int(limit)))
        }
        let names = existingHeads(objects, at: request.snap).map(\.name).filter { $0.bytes.starts(with: prefix.array) }
        let output = Bytes.encoding(capacity: 64 * names.count + 64) { writer in
            writer.writeArray(names) { $1.encode(into: &$0) }
            writer.writeOptional(objects.count == Int(limit) ? objects.last : nil) { $1.encode(into: &$0) }
            writer.writeU8(intervals.current.bits)
        }
        let reply = OperationReply(
            number: request.id.number, outcome: .done(errno: 0), version: info.lastUpdate, outputs: [output])
        guard writes.isEmpty else { return writes[writes.count - 1].listings.append((reply, client)) }
        host.reply(reply, to: client)
    }
}
