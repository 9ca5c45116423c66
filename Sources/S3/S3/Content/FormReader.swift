import Glibc
import Wire

/// Reads a body of type `multipart/form-data`: first its fields, and then its file as a stream. Used by one task at a
/// time.
package final class FormReader: ContentSource, @unchecked Sendable {
    private let source: any ContentSource
    private let delimiter: [UInt8]
    /// Begins with a line break, because the first delimiter has none.
    private var buffer = Array("\r\n".utf8)
    private var fieldBytes = 0
    private var fileBytes: UInt64 = 0
    private var isAtEnd = false
    /// The sizes that the file may have.
    package var sizes: ClosedRange<UInt64> = 0 ... .max

    private static let malformed = S3Error(
        .malformedPOSTRequest, "The body of your POST request is not well-formed multipart/form-data.")

    package init(_ source: any ContentSource, contentType: String) throws(S3Error) {
        guard let boundary = Self.parameter("boundary", in: contentType), (1...200).contains(boundary.utf8.count) else {
            throw Self.malformed
        }
        (self.source, delimiter) = (source, Array("\r\n--\(boundary)".utf8))
    }

    /// A parameter of a header, as in `form-data; name="key"`.
    private static func parameter(_ name: String, in header: some StringProtocol) -> String? {
        var isQuoted = false
        let items = header.utf8.split { byte in
            if byte == UInt8(ascii: "\"") { isQuoted.toggle() }
            return byte == UInt8(ascii: ";") && !isQuoted
        }
        for item in items {
            let tokens = String(decoding: item, as: UTF8.self).split(
                atByte: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard tokens.count == 2, tokens[0].filter({ !$0.isWhitespace }).lowercased() == name else { continue }
            let value = tokens[1].utf8.drop { $0 == UInt8(ascii: " ") }
            let isInQuotes = value.first == UInt8(ascii: "\"")
            return String(
                decoding: value.dropFirst(isInQuotes ? 1 : 0).prefix { $0 != UInt8(ascii: isInQuotes ? "\"" : " ") },
                as: UTF8.self)
        }
        return nil
    }

    private func position(of pattern: [UInt8]) -> Int? {
        buffer.withUnsafeBytes { bytes in
            var start = 0
            while let base = bytes.baseAddress, bytes.count - start >= pattern.count,
                let found = memchr(base + start, Int32(pattern[0]), bytes.count - start - pattern.count + 1)
            {
                start = base.distance(to: UnsafeRawPointer(found))
                if memcmp(found, pattern, pattern.count) == 0 { return start }
                start += 1
            }
            return nil
        }
    }

    private func fillBuffer() async throws(S3Error) {
        guard let more = try await source.next() else { throw Self.malformed }
        more.withUnsafeBytes { buffer += $0 }
    }

    /// The text before the next `pattern`.
    private func readText(before pattern: [UInt8]) async throws(S3Error) -> String {
        while true {
            let end = position(of: pattern)
            guard fieldBytes + (end ?? buffer.count) <= S3Limits.maxFormBytes else {
                throw S3Error(
                    .malformedPOSTRequest, "The fields before the file have more than \(S3Limits.maxFormBytes) bytes")
            }
            guard let end else {
                try await fillBuffer()
                continue
            }
            guard let text = String(validating: buffer[..<end], as: UTF8.self) else { throw Self.malformed }
            buffer.removeFirst(end + pattern.count)
            fieldBytes += end + pattern.count
            return text
        }
    }

    /// The fields before the file, by their names in lower case, and the name of the file.
    package func fields() async throws(S3Error) -> (fields: [String: String], fileName: String) {
        var fields: [String: String] = [:]
        _ = try await readText(before: delimiter)
        while true {
            while buffer.count < 2 { try await fillBuffer() }
            guard !buffer.starts(with: "--".utf8) else {
                throw S3Error(.invalidArgument, "The form has no field 'file'")
            }
            let lines = try await readText(before: Array("\r\n\r\n".utf8)).split(whereSeparator: \.isNewline)
            guard let line = lines.first(where: { $0.lowercased().hasPrefix("content-disposition:") }),
                let name = Self.parameter("name", in: line)?.lowercased()
            else { throw Self.malformed }
            if name == "file" {
                let path = Self.parameter("filename", in: line) ?? ""
                return (fields, String(path.split { $0 == "/" || $0 == "\\" }.last ?? ""))
            }
            guard fields.updateValue(try await readText(before: delimiter), forKey: name) == nil else {
                throw S3Error(.invalidArgument, "The form has the field '\(name)' twice")
            }
        }
    }

    package func next() async throws(S3Error) -> Bytes? {
        while !isAtEnd {
            let end = position(of: delimiter)
            // The last bytes may be the start of the delimiter.
            let count = end ?? max(0, buffer.count - delimiter.count + 1)
            fileBytes += UInt64(count)
            guard fileBytes <= sizes.upperBound else {
                throw S3Error(.entityTooLarge, "The form allows at most \(sizes.upperBound) bytes")
            }
            if count > 0 {
                defer { buffer.removeFirst(count) }
                return buffer.withUnsafeBytes { Bytes(copying: UnsafeRawBufferPointer(rebasing: $0[..<count])) }
            }
            if end == nil { try await fillBuffer() } else { try await finish() }
        }
        return nil
    }

    /// Skips what follows the file, as S3 does. That is usually the submit button.
    private func finish() async throws(S3Error) {
        isAtEnd = true
        guard fileBytes >= sizes.lowerBound else {
            throw S3Error(.entityTooSmall, "The form needs at least \(sizes.lowerBound) bytes")
        }
        var skipped = buffer.count
        while let more = try await source.next() {
            skipped += more.count
            guard skipped <= S3Limits.maxDocumentBytes else { throw Self.malformed }
        }
    }
}
