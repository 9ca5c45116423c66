import Console

/// The one executable.
@main
enum Main {
    static func main() async { await Program.run() }
}
