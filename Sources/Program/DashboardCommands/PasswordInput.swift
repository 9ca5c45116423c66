import CommandSupport
import Glibc

/// Reads a new password. It is never an argument, because others can see those in the list of processes.
enum PasswordInput {
    private static let lengths = 8...256

    /// Without a path, a terminal is asked twice, and any other standard input is read.
    static func read(from path: String?) throws(CommandError) -> String {
        guard path ?? "-" == "-", isatty(STDIN_FILENO) == 1 else {
            var text = try LocalFile.text(path ?? "-", atMost: 1 << 20, what: "a file with a password")
            while text.last?.isNewline == true { text.removeLast() }
            return try checked(text)
        }
        let password = try checked(ask("New password: "))
        guard password == ask("Repeat it: ") else { throw CommandError(errno: EINVAL, "the passwords differ") }
        return password
    }

    private static func ask(_ prompt: String) -> String { getpass(prompt).map { String(cString: $0) } ?? "" }

    private static func checked(_ password: String) throws(CommandError) -> String {
        let characters = password.unicodeScalars
        guard lengths.contains(characters.count),
            characters.allSatisfy({ $0.properties.generalCategory != .control && $0 != "\u{fffd}" })
        else {
            throw CommandError(
                errno: EINVAL,
                "a password must be one line of \(lengths.lowerBound) to \(lengths.upperBound) printable characters")
        }
        return password
    }
}
