import Console

/// The entry point of the only executable.
@main
enum Main {
    static func main() async { await Program.run() }
}
