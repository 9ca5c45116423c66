import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// Objects that are made where a member is full, as an image's new name is.
@Suite struct FullCreationTests {
    @Test func aSmallObjectIsMadeByWhoSaysSo() {
        let script = Script()
        script.hasHeartbeats = false
        script.write("old")
        script.host(2).isFull = true
        // Its word comes with its next answer.
        #expect(script.errno([.remove]) == 0)
        let note = ObjectOperation.setOmap(entries: [KeyValue(Bytes("id"), Bytes("1"))])
        let name: [ObjectOperation] = [.create(exclusive: true), .writeFull(data: Bytes("id")), note]
        let much = Bytes(repeating: 1, count: OperationLimits.sizeWhenFull + 1)
        #expect(script.errno(name) == 28)
        #expect(script.errno([.tryWhenFull, .create(exclusive: true), .writeFull(data: much)]) == 28)
        #expect(script.errno([.tryWhenFull, note]) == 28)
        #expect(script.errno([.tryWhenFull] + name) == 0)
    }
}
