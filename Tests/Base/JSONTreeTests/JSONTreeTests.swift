import JSONTree
import Testing
import Wire

@Suite struct JSONTreeTests {
    @Test func valuesSurviveParsing() {
        let text = #"{"a":[null,true,-1,18446744073709551615,1.5],"b:":"\\\":{"}"#
        #expect(JSONValue(parsing: Bytes(text)).map { String($0.bytes) } == text)
    }

    @Test func repeatedMembersAndDeepNestingAreRefused() {
        let deep = Bytes(String(repeating: "[", count: 17) + String(repeating: "]", count: 17))
        #expect(JSONValue(parsing: Bytes(#"{"a":1,"a":2}"#)) == nil)
        #expect(JSONValue(parsing: deep) == nil && JSONValue(output: deep).bytes == deep)
    }

    @Test func layoutIgnoresPunctuationInStrings() {
        let pretty = JSONLayout.pretty(Array(#"{"a,":"\\","b":[]}"#.utf8))
        #expect(String(Bytes(pretty)) == "{\n    \"a,\": \"\\\\\",\n    \"b\": []\n}")
    }
}
