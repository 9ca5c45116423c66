import CommandSupport
import DashboardServer
import Glibc

/// Reads a new password. It is never an argument, because others can see those in the list of processes.
enum PasswordInput {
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
        if let refusal = PasswordHash.refusal(of: password) { throw CommandError(errno: EINVAL, refusal) }
        return password
    }
}
