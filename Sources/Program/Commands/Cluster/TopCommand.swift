import ArgumentParser
import MonitorCommands
import Glibc
import Wire

struct TopCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "top", abstract: "Show health, disks, images and the log, until q.",
        discussion: "`nacre overview` shows the same, only once.")
    @OptionGroup var asking: ClientOptions
    func run() async throws {
        guard let screen = KeyScreen(write: Terminal.show) else {
            throw CommandError(errno: 25, "there is no terminal to draw on: see `nacre overview`")
        }
        try await asking.administrate { try await $0.top(on: screen) }
    }
}

/// `nacre top`: the overview of the cluster, again and again in place of what the terminal showed.
extension Administration {
    /// How long a picture stays, in milliseconds.
    private static let period: Int32 = 2000

    /// Draws until somebody types q. Keys choose the order of the images.
    fileprivate func top(on screen: KeyScreen) async throws(CommandError) {
        var order = ImageOrder.writes
        var overview: Overview = try await report("overview")
        screen.begin()
        defer { screen.end() }
        while true {
            var lines: [ScreenLine] = []
            do throws(CommandError) { overview = try await report("overview") } catch {
                // The last picture stays, and says how old it is.
                lines.append(ScreenLine(text: "no answer: \(error)", tone: .bad))
            }
            let now = ContinuousClock.now
            var left = Self.period
            while left > 0 {
                let size = screen.size
                let help = "q quits; sorted by \(order): w writes, r reads, l latency, s slowest, n name"
                let room = max(1, size.height - lines.count - 1)
                screen.draw(
                    lines + overview.screen(width: size.width, height: room, by: order)
                        + [ScreenLine(text: String(help.prefix(max(1, size.width - 1))), tone: .title)])
                guard let key = screen.key(within: left) else { break }
                if ["q", "Q", "\u{3}", "\u{4}"].contains(key) { return }
                if let chosen = ImageOrder(rawValue: key) { order = chosen }
                left = Self.period - Int32((ContinuousClock.now - now) / .milliseconds(1))
            }
        }
    }
}

/// A terminal that shows pictures and hears single keys.
struct KeyScreen: Sendable {
    private let write: @Sendable (String) -> Void
    private let before: termios

    /// Nil where standard input and output are no terminal.
    init?(write: @escaping @Sendable (String) -> Void) {
        var settings = termios()
        guard isatty(STDIN_FILENO) == 1, isatty(STDOUT_FILENO) == 1, tcgetattr(STDIN_FILENO, &settings) == 0 else {
            return nil
        }
        (before, self.write) = (settings, write)
    }

    /// Hears keys without the end of a line, and leaves what the terminal has shown as it is.
    func begin() {
        var settings = before
        settings.c_lflag &= ~tcflag_t(ICANON | ECHO | ISIG)
        tcsetattr(STDIN_FILENO, TCSANOW, &settings)
        write("\u{1b}[?1049h\u{1b}[?25l")
    }

    func end() {
        write("\u{1b}[?25h\u{1b}[?1049l")
        var settings = before
        tcsetattr(STDIN_FILENO, TCSANOW, &settings)
    }

    var size: (width: Int, height: Int) {
        var size = winsize()
        guard ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 0, size.ws_row > 0 else {
            return (80, 24)
        }
        return (Int(size.ws_col), Int(size.ws_row))
    }

    /// The next key; nil when none comes in so many milliseconds.
    func key(within milliseconds: Int32) -> Character? {
        var event = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        guard poll(&event, 1, milliseconds) > 0 else { return nil }
        var byte: UInt8 = 0
        // Who looks has gone.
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
            return color + Self.clean(line.text) + "\u{1b}[0m\u{1b}[K"
        }
        write("\u{1b}[H" + text.joined(separator: "\r\n") + "\u{1b}[J")
    }

    /// Without what would begin a command of the terminal.
    private static func clean(_ text: String) -> String {
        String(
            String.UnicodeScalarView(
                text.unicodeScalars.map { $0.value < 0x20 || (0x7f...0x9f).contains($0.value) ? "?" : $0 }))
    }
}
