import Foundation
import Testing
import Wire

/// `é` as one code point and as two: the strings are equal, but the names differ.
@Suite struct NameTests {
    let one: Name = "caf\u{e9}"
    let two: Name = "cafe\u{301}"

    @Test func equalityComparesBytes() {
        #expect(one.text == two.text)
        #expect(one != two && one == Name("caf\u{e9}") && Set([one, two, one]).count == 2)
        let long = String(repeating: "x", count: 40)
        #expect(Name(long + "\u{e9}") != Name(long + "e\u{301}") && Name(long) == Name(long + ""))
        #expect(Name("") == "" && Name("") != "a")
        #expect([one: 1, two: 2][two] == 2)
    }

    /// Names sort like the keys of the ordered stores. For ASCII, that is the order of strings.
    @Test func namesSortByBytes() {
        #expect(two < one && !(one < two) && !(one < one))
        let words = ["b", "", "B", "ab", "a", "_", "a1", "~"]
        #expect(words.map { Name($0) }.sorted().map(\.text) == words.sorted())
    }

    @Test func combiningMarkDoesNotHidePrefixOrSeparator() {
        #expect("lock.\u{301}x".hasPrefix("lock.") == false)
        #expect(Name("lock.\u{301}x").dropping("lock.") == "\u{301}x")
        #expect(Name("lock").dropping("lock.") == nil)
        #expect("a/\u{301}b/c".split(atByte: "/") == ["a", "\u{301}b", "c"])
        #expect("/a/".split(atByte: "/", omittingEmptySubsequences: false) == ["", "a", ""])
        #expect("a@b@c".split(atByte: "@", maxSplits: 1) == ["a", "b@c"])
    }

    @Test func namesRoundTripUnchanged() throws {
        for name in [one, two, ""] {
            var reader = ByteReader(.encoding { $0.writeName(name) })
            #expect(try reader.readName(atMost: 10) == name)
            let json = try JSONEncoder().encode([name])
            #expect(Array(json) == Array("[\"\(name)\"]".utf8))
            #expect(try JSONDecoder().decode([Name].self, from: json) == [name])
        }
        var reader = ByteReader(.encoding { $0.writeBytes(Bytes([0x63, 0xe9])) })
        #expect(throws: WireError.self) { try reader.readName(atMost: 10) }
    }
}
