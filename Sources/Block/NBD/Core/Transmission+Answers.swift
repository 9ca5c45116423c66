import Wire

/// Passes the export's replies to the client.
extension Transmission: Requester {
    package func complete(_ reply: PendingReply, failure: IOFailure?) {
        let slot = releaseSlot(reply)
        precondition(failure != nil || !slot.isRead, "\(connection): a read was answered without data")
        if split != nil {
            endPiece(failure: failure)
        } else if !isDisconnected {
            replies.append(failure, to: slot.address, isRead: slot.isRead)
        }
        signalPendingReply()
    }

    package func complete(_ reply: PendingReply, data: Bytes) {
        let slot = releaseSlot(reply)
        precondition(
            slot.isRead && data.count == slot.heldBytes,
            "\(connection): \(data.count) bytes answer a request for \(slot.heldBytes)")
        if slot.padding > 0 || split != nil { return finishRead([.data(data)], of: slot) }
        if !isDisconnected {
            replies.append(data, to: slot.address)
            countUnsentBytes(data.count)
        }
        signalPendingReply()
    }

    package func complete(_ reply: PendingReply, parts: [ReadPart]) {
        let slot = releaseSlot(reply)
        let count = parts.reduce(0) { $0 + $1.count }
        precondition(
            slot.isRead && count == slot.heldBytes && parts.allSatisfy { $0.count > 0 },
            "\(connection): parts of \(count) bytes answer a request for \(slot.heldBytes)")
        finishRead(parts, of: slot)
    }

    package func completeWithZeroes(_ reply: PendingReply) {
        let slot = releaseSlot(reply)
        precondition(slot.isRead, "\(connection): only a read is answered with zeroes")
        finishRead([.zeroes(Int(slot.heldBytes))], of: slot)
    }

    private func finishRead(_ parts: [ReadPart], of slot: Slot) {
        let all = slot.padding > 0 ? parts + [.zeroes(Int(slot.padding))] : parts
        if split != nil {
            endPiece(failure: nil, parts: all)
        } else if !isDisconnected {
            countUnsentBytes(replies.append(all, to: slot.address, isWhole: slot.isWhole))
        }
        signalPendingReply()
    }

    func releaseSlot(_ reply: PendingReply) -> Slot {
        let index = Int(reply.slot)
        let slot = slots[index]
        precondition(slot.isBusy && slot.generation == reply.generation, "\(connection): a request was answered twice")
        slots[index].isBusy = false
        slots[index].generation &+= 1
        free.append(reply.slot)
        outstanding -= 1
        heldBytes -= Int(slot.heldBytes)
        budget.release(Int(slot.heldBytes))
        return slot
    }
}
