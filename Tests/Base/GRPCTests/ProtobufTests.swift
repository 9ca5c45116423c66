import GRPC
import Testing

@Suite struct ProtobufTests {
    @Test(arguments: [0, 1, 127, 128, 1 << 35, .max, -1, .min] as [Int64]) func integerSurvives(value: Int64) throws {
        #expect(try ProtobufReader(ProtobufWriter { $0.integer(300, value) }.bytes).integer(300) == value)
    }

    @Test func unknownFieldsAreSkipped() throws {
        let message = try ProtobufReader([
            16, 200, 1, 25, 1, 2, 3, 4, 5, 6, 7, 8, 34, 1, 255, 45, 1, 2, 3, 4, 10, 1, 97,
        ])
        #expect(try message.string(1) == "a")
        #expect(try message.message(6) == nil)
    }

    @Test func duplicateMessagesMergeAndTheLastScalarWins() throws {
        let message = try #require(try ProtobufReader([10, 4, 8, 1, 16, 2, 10, 2, 8, 3]).message(1))
        #expect(try [message.integer(1), message.integer(2)] == [3, 2])
    }

    private static let ones = [UInt8](repeating: 255, count: 9)
    private static let malformed: [[UInt8]] = [
        [0, 0], [16], [16, 128], [10, 2, 97], [17, 0], [19], [23], [8, 1], [10, 1, 255], [10, 1, 0], [16] + ones + [2],
        [10] + ones + [1], [128, 128, 128, 128, 16, 0],
    ]

    @Test(arguments: malformed) func malformedMessageIsRefused(bytes: [UInt8]) {
        #expect(throws: RPCError.self) { try ProtobufReader(bytes).string(1) }
    }

    @Test func fieldsAreLimited() throws {
        let bytes = [UInt8](repeating: 8, count: 2 * RPCLimits.fields)
        #expect(try ProtobufReader(bytes).integer(1) == 8)
        #expect(throws: RPCError.self) { try ProtobufReader(bytes + [8, 8]) }
    }

    @Test func nestingIsLimited() throws {
        var message = try ProtobufReader((0...RPCLimits.nesting).reversed().flatMap { [10, UInt8(2 * $0)] })
        for _ in 0..<RPCLimits.nesting { message = try #require(try message.message(1)) }
        #expect(throws: RPCError.self) { try message.message(1) }
    }
}
