/// The images that are mapped when the host starts, from `/etc/nacre/map`: one line for each, with
/// `[pool/]image[@snap]` and, after a space, the options of `rbd device map -o`. Text after a `#` is a comment.
package struct MapFile: Hashable, Sendable {
    /// A line of the map file.
    package struct Entry: Hashable, Sendable {
        /// The line number, counted from 1.
        package var line: Int
        /// The image, as written.
        package var spec: String
        /// The options, as written; empty for none.
        package var options: String
    }

    /// The entries in file order.
    package var entries: [Entry] = []

    /// Reads the text of the file. Throws an error with the number of an invalid line, instead of guessing its meaning.
    package init(_ text: String) throws(LineError) {
        for (index, line) in text.split(separator: "\n", omittingEmptySubsequences: false).enumerated() {
            let fields = line.prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace).map(Self.unquoted)
            guard let image = fields.first else { continue }
            guard fields.count <= 2 else {
                throw LineError(
                    line: index + 1,
                    "'\(fields[2])' is unexpected: write an image, then its options separated by commas")
            }
            let entry = Entry(line: index + 1, spec: String(image), options: fields.count == 2 ? String(fields[1]) : "")
            if let other = entries.first(where: { $0.spec == entry.spec }) {
                throw LineError(line: index + 1, "'\(image)' is also in line \(other.line)")
            }
            entries.append(entry)
        }
    }

    private static func unquoted(_ word: Substring) -> Substring {
        let isQuoted = word.count > 2 && word.first == word.last && (word.first == "\"" || word.first == "'")
        return isQuoted ? word.dropFirst().dropLast() : word
    }

    /// What is wrong with a line.
    package struct LineError: Error, Hashable, Sendable, CustomStringConvertible {
        /// The line number, counted from 1.
        package var line: Int
        package var description: String

        package init(line: Int, _ description: String) {
            self.line = line
            self.description = description
        }
    }
}
