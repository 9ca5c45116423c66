import RADOS
import Testing

@Suite struct ReceiverTableTests {
    @Test func closedChannelsTakeNoSpaceAndGetNoReplies() {
        var table = ReceiverTable<Int>()
        var ids: [UInt32] = []
        for number in 0..<1000 {
            ids.append(table.add(number))
            if number % 100 != 0 { table.remove(ids[number]) }
        }
        #expect(table.capacity == 32)
        #expect(!ids.contains(0))
        // A second removal must not affect the present user of the slot.
        for number in ids.indices where number % 100 != 0 { table.remove(ids[number]) }
        #expect(ids.map { table[$0] } == ids.indices.map { $0 % 100 == 0 ? $0 : nil })
    }
}
