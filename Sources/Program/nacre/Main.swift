import Console

/// The entry point of the only executable.
@main
enum Main {
    static func main() async {
        Program.prepareProcess()
        await Program.run()
    }
}
