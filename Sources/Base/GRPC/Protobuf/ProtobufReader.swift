/// The fields of an encoded protobuf message, by their numbers.
///
/// It follows proto3: a missing field has its default, the last value of a scalar counts, and the parts of a nested
/// message are merged. A nested message is parsed only when it is read, so unknown fields are skipped unseen. Errors
/// never quote a value, which could be a secret.
package struct ProtobufReader: Sendable {
    private enum Value {
        case varint(UInt64)
        case bytes(ArraySlice<UInt8>)
        /// A fixed-width field of 32 or 64 bits. Such fields can only be skipped.
        case fixed
    }

    private var fields: [(number: Int, value: Value)] = []
    private let depth: Int

    package init(_ bytes: [UInt8]) throws(RPCError) { try self.init(parts: [bytes[...]], depth: 0) }

    private init(parts: [ArraySlice<UInt8>], depth: Int) throws(RPCError) {
        guard depth <= RPCLimits.nesting else { throw Self.invalid("has more than \(RPCLimits.nesting) nested levels") }
        self.depth = depth
        for var rest in parts {
            while !rest.isEmpty {
                guard fields.count < RPCLimits.fields else {
                    throw Self.invalid("has more than \(RPCLimits.fields) fields")
                }
                fields.append(try Self.takeField(from: &rest))
            }
        }
    }

    package func has(_ number: Int) -> Bool { fields.contains { $0.number == number } }

    /// A field of the type int32 or int64, or an enum.
    package func integer(_ number: Int) throws(RPCError) -> Int64 {
        guard let field = fields.last(where: { $0.number == number }) else { return 0 }
        guard case .varint(let value) = field.value else { throw Self.wrongType(number) }
        return Int64(bitPattern: value)
    }

    package func bool(_ number: Int) throws(RPCError) -> Bool { try integer(number) != 0 }

    package func string(_ number: Int) throws(RPCError) -> String { try strings(number).last ?? "" }

    /// Zero bytes are refused, because a system call would see only a part of such a string.
    package func strings(_ number: Int) throws(RPCError) -> [String] {
        try parts(number).map { bytes throws(RPCError) in
            guard !bytes.contains(0), let text = String(validating: bytes, as: UTF8.self) else {
                throw Self.invalid("has a zero byte or invalid UTF-8 in field \(number)")
            }
            return text
        }
    }

    package func message(_ number: Int) throws(RPCError) -> ProtobufReader? {
        has(number) ? try ProtobufReader(parts: parts(number), depth: depth + 1) : nil
    }

    package func messages(_ number: Int) throws(RPCError) -> [ProtobufReader] {
        try parts(number).map { bytes throws(RPCError) in try ProtobufReader(parts: [bytes], depth: depth + 1) }
    }

    package func map(_ number: Int) throws(RPCError) -> [String: String] {
        var map: [String: String] = [:]
        for entry in try messages(number) { map[try entry.string(1)] = try entry.string(2) }
        return map
    }

    private func parts(_ number: Int) throws(RPCError) -> [ArraySlice<UInt8>] {
        try fields.filter { $0.number == number }.map { field throws(RPCError) in
            guard case .bytes(let bytes) = field.value else { throw Self.wrongType(number) }
            return bytes
        }
    }

    private static func takeField(from rest: inout ArraySlice<UInt8>) throws(RPCError) -> (Int, Value) {
        let tag = try takeVarint(from: &rest)
        let (number, type) = (Int(tag >> 3), tag & 7)
        guard number > 0, tag <= UInt32.max else { throw invalid("has an invalid field number") }
        switch type {
        case 0: return (number, .varint(try takeVarint(from: &rest)))
        case 2: return (number, .bytes(try take(takeVarint(from: &rest), from: &rest)))
        case 1, 5:
            _ = try take(type == 1 ? 8 : 4, from: &rest)
            return (number, .fixed)
        default: throw wrongType(number)
        }
    }

    private static func takeVarint(from rest: inout ArraySlice<UInt8>) throws(RPCError) -> UInt64 {
        var (value, shift): (UInt64, UInt64) = (0, 0)
        while let byte = rest.popFirst() {
            guard shift < 63 || byte <= 1 else { throw invalid("has a number of more than 64 bits") }
            value |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
        throw truncated
    }

    private static func take(_ count: UInt64, from rest: inout ArraySlice<UInt8>) throws(RPCError) -> ArraySlice<UInt8>
    {
        guard count <= rest.count else { throw truncated }
        defer { rest = rest.dropFirst(Int(count)) }
        return rest.prefix(Int(count))
    }

    private static let truncated = invalid("ends within a field")

    private static func wrongType(_ number: Int) -> RPCError { invalid("has the wrong wire type in field \(number)") }

    private static func invalid(_ problem: String) -> RPCError { RPCError(.invalidArgument, "the message \(problem)") }
}
