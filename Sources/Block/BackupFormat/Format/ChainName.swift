import Wire

/// The folder of a chain of backups: `CLUSTER.IMAGE.CHAIN`.
package struct ChainName: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var clusterID: String
    package var imageID: String
    /// 16 random hexadecimal digits.
    package var id: String

    package init(clusterID: String, imageID: String, id: String) {
        (self.clusterID, self.imageID, self.id) = (clusterID, imageID, id)
    }

    /// Nil for a folder that is not a chain.
    init?(_ text: String) {
        let parts = text.split(atByte: ".", omittingEmptySubsequences: false)
        guard parts.count == 3, parts.allSatisfy(Self.isValidComponent), UInt64(digits: parts[2]) != nil else {
            return nil
        }
        self.init(clusterID: parts[0], imageID: parts[1], id: parts[2])
    }

    static func isValidComponent(_ text: String) -> Bool {
        !text.isEmpty && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-" || $0 == "_") }
    }

    package var description: String { "\(clusterID).\(imageID).\(id)" }
    package static func < (one: Self, other: Self) -> Bool { one.description < other.description }

    func isOfSameImage(as other: Self) -> Bool { clusterID == other.clusterID && imageID == other.imageID }
}

/// One worker's attempt to commit backup number N of a chain, written as `N.ATTEMPT`. Several attempts may compete for
/// a number, and the first commit wins.
package struct Attempt: Hashable, Sendable, CustomStringConvertible {
    package var number: UInt64
    /// Random.
    package var id: UInt64

    package init(number: UInt64, id: UInt64) { (self.number, self.id) = (number, id) }

    init?(_ text: String) {
        let parts = text.split(atByte: ".", omittingEmptySubsequences: false)
        guard parts.count == 2, let number = Commit.number(parts[0]), let id = UInt64(digits: parts[1]) else {
            return nil
        }
        self.init(number: number, id: id)
    }

    package var description: String { "\(number.padded(to: 10)).\(id.digits)" }

    var manifest: String { "manifests/\(self)" }
    var blocks: String { "blocks/\(self)" }
    func blockPath(_ index: UInt64) -> String { "\(blocks)/\(index.padded(to: 13))" }
}

/// The contents of `commits/N`: `backup ATTEMPT` or `end ATTEMPT`, and a newline.
struct Commit: Hashable, Sendable {
    var attempt: Attempt
    /// True if the chain ends here.
    var isEnd = false

    static func name(_ number: UInt64) -> String { "commits/\(number.padded(to: 10))" }

    /// Parses a file name in `commits`; nil if it is not a commit number.
    static func number(_ text: String) -> UInt64? {
        UInt64(text).flatMap { $0 > 0 && text.utf8.count == 10 && $0.padded(to: 10) == text ? $0 : nil }
    }

    var encoded: Bytes { Bytes("\(isEnd ? "end" : "backup") \(attempt.id.digits)\n") }
}

extension Commit {
    init?(_ bytes: Bytes, number: UInt64) {
        let fields = String(bytes).dropLast().split(atByte: " ")
        guard fields.count == 2, let id = UInt64(digits: fields[1]) else { return nil }
        self.init(attempt: Attempt(number: number, id: id), isEnd: fields[0] == "end")
        guard encoded == bytes else { return nil }
    }
}

extension UInt64 {
    /// 16 hexadecimal digits.
    package var digits: String { padded(to: 16, radix: 16) }

    init?(digits text: String) {
        guard let value = UInt64(text, radix: 16), value.digits == text else { return nil }
        self = value
    }

    func padded(to width: Int, radix: Int = 10) -> String {
        let text = String(self, radix: radix)
        return String(repeating: "0", count: Swift.max(0, width - text.utf8.count)) + text
    }
}
