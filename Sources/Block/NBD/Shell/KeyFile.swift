import Authentication
import Glibc
import Wire

/// A file of pre-shared keys, in the format that `psktool` writes and QEMU, libnbd and nbdkit read: one `USER:KEY` per
/// line, with the key in hexadecimal. After a `#`, the user is in hexadecimal, too.
public enum KeyFile {
    /// Why a file cannot be used: one line that names it.
    public struct Failure: Error, CustomStringConvertible {
        public let description: String
    }

    /// The keys of a file, by user.
    public static func read(_ path: String) throws(Failure) -> [Name: Secret] {
        guard let file = fopen(path, "r") else {
            throw Failure(description: "cannot read the keys in \(path): \(String(cString: strerror(errno)))")
        }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: Limits.keyFileBytes + 1)
        let count = fread(&bytes, 1, bytes.count, file)
        guard count <= Limits.keyFileBytes else {
            throw Failure(description: "\(path) has more than \(Limits.keyFileBytes) bytes: is it a file of keys?")
        }
        return try parse(bytes[..<count], from: path)
    }

    package static func parse(_ text: ArraySlice<UInt8>, from path: String) throws(Failure) -> [Name: Secret] {
        var keys: [Name: Secret] = [:]
        let text = Array(String(saved: Bytes(Array(text))).utf8)
        for (index, line) in text.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).enumerated() {
            let blanks = line.reversed().prefix { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }
            let line = line.dropLast(blanks.count)
            // Other programs skip lines that are not keys; here, a damaged key is an error.
            guard let colon = line.lastIndex(of: UInt8(ascii: ":")) else { continue }
            if line.first == UInt8(ascii: "#"), parseUser(line[..<colon]) == nil { continue }
            guard let user = parseUser(line[..<colon]),
                let secret = decodeHex(line[(colon + 1)...]).flatMap({ Secret($0) })
            else {
                throw Failure(
                    description:
                        """
                        \(path) line \(index + 1) is not a key: give USER:KEY with 32 to 128 hexadecimal digits, as \
                        psktool does
                        """
                )
            }
            keys[Name(user)] = secret
        }
        guard !keys.isEmpty else {
            throw Failure(description: "\(path) has no keys: make one with psktool -u USER -p FILE")
        }
        return keys
    }

    private static func parseUser(_ name: ArraySlice<UInt8>) -> String? {
        guard name.first == UInt8(ascii: "#") else {
            return name.isEmpty ? nil : String(validating: name, as: UTF8.self)
        }
        return decodeHex(name.dropFirst()).flatMap { $0.count > 0 ? String(validating: $0.array, as: UTF8.self) : nil }
    }

    private static func decodeHex(_ digits: ArraySlice<UInt8>) -> Bytes? {
        let values = digits.compactMap { Character(UnicodeScalar($0)).hexDigitValue }
        guard values.count == digits.count, values.count % 2 == 0 else { return nil }
        return Bytes(stride(from: 0, to: values.count, by: 2).map { UInt8(values[$0] << 4 | values[$0 + 1]) })
    }
}
