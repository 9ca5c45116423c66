import Testing
import Wire

@Suite struct WireRecordTests {
    private struct Lease: Equatable, WireRecord {
        enum Kind: UInt8 { case shared, exclusive }

        var holder = "a"
        var seconds: UInt16 = 2
        var kind = Kind.shared
        var note: String?

        init() {}

        init(fields: inout Fields<Self>) throws(WireError) {
            let version = try fields.versioned("lease", supported: 2) { .required($0.note == nil ? 1 : 2) }
            holder = try fields.next(\.holder, atMost: 3)
            seconds = try fields.next(\.seconds)
            kind = try fields.next(\.kind) { "kind \($0)" }
            if version >= 2 { note = try fields.next(\.note, atMost: 3) }
            try fields.require(seconds > 0, "no time")
        }
    }

    private struct Grant: Equatable, WireRecord {
        var lease = Lease()
        var counts: [UInt8: UInt8] = [:]
        var epoch: Epoch?

        init() {}

        init(fields: inout Fields<Self>) throws(WireError) {
            lease = try fields.next(\.lease)
            counts = try fields.next(\.counts, atMost: 2)
            if fields.continues(if: { $0.epoch != nil }) { epoch = try fields.next(present: \.epoch) }
            try fields.expectEnd()
        }
    }

    private let lease: [UInt8] = [1, 1, 8, 0, 0, 0, 1, 0, 0, 0, 97, 2, 0, 0]

    @Test func oneListEncodesAndDecodes() throws {
        #expect(Lease().encoded.array == lease)
        #expect(try Lease(decoding: Bytes(lease)) == Lease())
    }

    @Test func newFieldRaisesTheVersion() throws {
        var noted = Lease()
        noted.note = "b"
        #expect(noted.encoded.array == [2, 2, 14, 0, 0, 0] + lease[6...] + [1, 1, 0, 0, 0, 98])
        #expect(try Lease(decoding: noted.encoded) == noted)
    }

    @Test func fieldsOfANewerVersionAreSkipped() throws {
        let newer: [UInt8] = [3, 1, 11, 0, 0, 0] + lease[6...] + [0, 7, 7]
        #expect(try Grant(decoding: Bytes(newer + [0, 0, 0, 0])) == Grant())
    }

    @Test func newerRequiredVersionIsRefused() {
        #expect(throws: WireError("lease needs version 3, this build reads up to 2: upgrade it")) {
            try Lease(decoding: Bytes([3, 3] + lease[2...]))
        }
    }

    @Test func limitsAndChecksRefuseOnlyWhenReading() {
        var (long, expired, crowded) = (Lease(), Lease(), Grant())
        (long.holder, expired.seconds, crowded.counts) = ("abcd", 0, [1: 1, 2: 2, 3: 3])
        #expect(throws: WireError("length 4 is over the limit of 3")) { try Lease(decoding: long.encoded) }
        #expect(throws: WireError("no time")) { try Lease(decoding: expired.encoded) }
        #expect(throws: WireError("count 3 is over the limit of 2")) { try Grant(decoding: crowded.encoded) }
    }

    @Test func unknownCaseIsRefused() {
        #expect(throws: WireError("kind 2")) { try Lease(decoding: Bytes(lease.dropLast() + [2])) }
    }

    @Test func dictionaryIsWrittenInTheOrderOfItsKeys() {
        var grant = Grant()
        grant.counts = [9: 1, 4: 2]
        #expect(grant.encoded.array == lease + [2, 0, 0, 0, 4, 2, 9, 1])
    }

    @Test func trailingFieldIsWrittenOnlyWhenSet() throws {
        var grant = Grant()
        grant.epoch = Epoch(5)
        #expect(grant.encoded.array == Grant().encoded.array + [5, 0, 0, 0])
        #expect(try Grant(decoding: grant.encoded) == grant)
        #expect(throws: WireError("1 bytes left over")) { try Grant(decoding: Bytes(grant.encoded.array + [0])) }
    }
}
