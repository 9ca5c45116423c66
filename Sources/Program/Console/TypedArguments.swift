import CommandSupport
import Glibc

/// The arguments of the program.
enum TypedArguments {
    /// The arguments, including the program's own name. Throws EINVAL if one is not UTF-8: `CommandLine.arguments`
    /// would replace characters, and the result may be the name of something else.
    static func read() throws(CommandError) -> [String] {
        var arguments: [String] = []
        for index in 0..<Int(CommandLine.argc) {
            guard let argument = CommandLine.unsafeArgv[index] else { break }
            guard let text = String(validatingCString: argument) else {
                throw CommandError(
                    errno: EINVAL,
                    "argument '\(displayText(argument))' is not UTF-8: names are text, type it in a UTF-8 terminal")
            }
            arguments.append(text)
        }
        return arguments
    }

    /// The beginning of an argument, with `\xe9` for bytes that are not ASCII.
    private static func displayText(_ argument: UnsafePointer<CChar>) -> String {
        let bytes = UnsafeRawBufferPointer(start: argument, count: strnlen(argument, 64))
        return bytes.map { byte in
            guard byte < 0x20 || byte >= 0x7f else { return String(UnicodeScalar(byte)) }
            return (byte < 16 ? "\\x0" : "\\x") + String(byte, radix: 16)
        }.joined()
    }
}
