import Testing
import Wire

import RBD

/// Opener records must be compatible between releases.
@Suite struct OpenHandleRecordTests {
    @Test(arguments: [[], ["10.0.0.7:40112"], ["10.0.0.7:40112", "process 812 (qemu)", "10.0.0.8:1"]])
    func earlierReleasesCanReadRecord(peers: [String]) throws {
        let record = OpenHandleRecord(client: 7, mayHaveWritten: false, peers: peers)
        #expect(try OpenHandleRecord(decoding: record.encoded) == record)
        var reader = ByteReader(record.encoded)
        #expect(try reader.readU64() == 7 && reader.readBool() == false)
        #expect(try reader.readString(atMost: 512) == peers.first ?? "")
    }

    @Test func earlierRecordsAreRead() throws {
        let first = Bytes.encoding { $0.writeU64(7) }
        #expect(try OpenHandleRecord(decoding: first) == OpenHandleRecord(client: 7, mayHaveWritten: true, peers: []))
        let second = Bytes.encoding { writer in
            writer.writeU64(7)
            writer.writeBool(false)
            writer.writeString("a")
        }
        #expect(
            try OpenHandleRecord(decoding: second) == OpenHandleRecord(client: 7, mayHaveWritten: false, peers: ["a"]))
    }
}
