import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// Creating objects, such as an image's new name, while a member is full.
@Suite struct FullCreationTests {
    @Test func fullTryCreatesSmallObject() {
        let script = Script()
        script.hasHeartbeats = false
        script.write("old")
        script.host(2).isFull = true
        // The member reports that it is full in its next reply.
        #expect(script.errno([.remove]) == 0)
        let marker = ObjectOperation.setOmap(entries: [KeyValue(Bytes("id"), Bytes("1"))])
        let name: [ObjectOperation] = [.create(exclusive: true), .writeFull(data: Bytes("id")), marker]
        let much = Bytes(repeating: 1, count: OperationLimits.sizeWhenFull + 1)
        #expect(script.errno(name) == 28)
        #expect(script.errno([.tryWhenFull, .create(exclusive: true), .writeFull(data: much)]) == 28)
        #expect(script.errno([.tryWhenFull, marker]) == 28)
        #expect(script.errno([.tryWhenFull] + name) == 0)
    }
}
