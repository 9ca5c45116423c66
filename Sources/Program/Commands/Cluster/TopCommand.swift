import ArgumentParser
import CommandSupport
import Glibc
import MonitorCommands
import Wire

struct TopCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "top", abstract: "Show health, disks, images and the log, until q.",
        discussion: "`nacre overview` shows the same, only once.")
    @OptionGroup var clientOptions: ClientOptions
    func run() async throws {
        guard let screen = KeyScreen(write: Terminal.show) else {
            throw CommandError(errno: 25, "there is no terminal to draw on: see `nacre overview`")
        }
        try await clientOptions.withAdministration { try await $0.runOverviewScreen(on: screen) }
    }
}

/// `nacre top`: a full-screen overview of the cluster that refreshes periodically.
extension Administration {
    private static let refreshMilliseconds: Int32 = 2000

    /// Redraws until the user presses q. Other keys select the sort order of the images.
    fileprivate func runOverviewScreen(on screen: KeyScreen) async throws(CommandError) {
        var order = ImageOrder.writes
        var overview: Overview = try await report("overview")
        screen.begin()
        defer { screen.end() }
        while true {
            var lines: [ScreenLine] = []
            do throws(CommandError) { overview = try await report("overview") } catch {
                // The last overview stays on the screen, below the error.
                lines.append(ScreenLine(text: "no answer: \(error)", tone: .bad))
            }
            let now = ContinuousClock.now
            var left = Self.refreshMilliseconds
            while left > 0 {
                let size = screen.size
                let help = "q quits; sorted by \(order): w writes, r reads, l latency, s slowest, n name"
                let rows = max(1, size.height - lines.count - 1)
                screen.draw(
                    lines + overview.screen(width: size.width, height: rows, by: order)
                        + [ScreenLine(text: String(help.prefix(max(1, size.width - 1))), tone: .title)])
                guard let key = screen.readKey(within: left) else { break }
                if ["q", "Q", "\u{3}", "\u{4}"].contains(key) { return }
                if let selected = ImageOrder(rawValue: key) { order = selected }
                left = Self.refreshMilliseconds - Int32((ContinuousClock.now - now) / .milliseconds(1))
            }
        }
    }
}

/// A full-screen terminal that reads single key presses.
struct KeyScreen: Sendable {
    private let write: @Sendable (String) -> Void
    private let originalSettings: termios

    /// Nil unless standard input and output are terminals.
    init?(write: @escaping @Sendable (String) -> Void) {
        var settings = termios()
        guard isatty(STDIN_FILENO) == 1, isatty(STDOUT_FILENO) == 1, tcgetattr(STDIN_FILENO, &settings) == 0 else {
            return nil
        }
        (originalSettings, self.write) = (settings, write)
    }

    /// Disables line buffering, and switches to the alternate screen, which preserves the terminal's contents.
    func begin() {
        var settings = originalSettings
        settings.c_lflag &= ~tcflag_t(ICANON | ECHO | ISIG)
        tcsetattr(STDIN_FILENO, TCSANOW, &settings)
        write("\u{1b}[?1049h\u{1b}[?25l")
    }

    func end() {
        write("\u{1b}[?25h\u{1b}[?1049l")
        var settings = originalSettings
        tcsetattr(STDIN_FILENO, TCSANOW, &settings)
    }

    var size: (width: Int, height: Int) {
        var size = winsize()
        guard ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 0, size.ws_row > 0 else {
            return (80, 24)
        }
        return (Int(size.ws_col), Int(size.ws_row))
    }

    /// The next key; nil if none is pressed within the timeout.
    func readKey(within milliseconds: Int32) -> Character? {
        var event = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        guard poll(&event, 1, milliseconds) > 0 else { return nil }
        var byte: UInt8 = 0
        // The terminal was closed.
        guard read(STDIN_FILENO, &byte, 1) == 1 else { return "q" }
        return Character(UnicodeScalar(byte))
    }

    func draw(_ lines: [ScreenLine]) {
        let text = lines.map { line in
            let color =
                switch line.tone {
                case .plain: ""
                case .title: "\u{1b}[2m"
                case .good: "\u{1b}[32m"
                case .warning: "\u{1b}[33m"
                case .bad: "\u{1b}[31m"
                }
            return color + Self.replacingControlCharacters(line.text) + "\u{1b}[0m\u{1b}[K"
        }
        write("\u{1b}[H" + text.joined(separator: "\r\n") + "\u{1b}[J")
    }

    /// Replaces control characters, which could start an escape sequence.
    private static func replacingControlCharacters(_ text: String) -> String {
        String(
            String.UnicodeScalarView(
                text.unicodeScalars.map { $0.value < 0x20 || (0x7f...0x9f).contains($0.value) ? "?" : $0 }))
    }
}
