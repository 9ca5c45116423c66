import ArgumentParser
import CommandSupport
import Glibc
import NIOPosix
import Protocol
import RADOS
import Reports
import Wire

/// Commands of `rados` on watches of objects, and on notifications.
extension RadosCommand {
    struct ListWatchers: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "listwatchers", abstract: "Show who watches an object.")
        @Argument(help: "The object.") var object: String
        @OptionGroup var options: PoolOptions

        private struct Row: Report {
            var address: String
            var client: String
            var cookie: UInt64
        }

        func run(in rados: RadosAdministration) async throws {
            let watchers = try await rados.run("listing watchers of", object) { pool, name in
                try RadosAdministration.decode(
                    try await pool.perform([.listWatchers], on: name).first, OperationLimits.watchers
                ) { r throws(WireError) in try Watcher(from: &r) }
            }
            let rows = watchers.map {
                Row(address: $0.name, client: "client.\(String($0.client, radix: 16))", cookie: $0.cookie)
            }
            rados.output.show(rows) { rows in
                rows.map { "watcher=\($0.address) \($0.client) cookie=\($0.cookie)\n" }.joined()
            }
        }
    }

    struct Watch: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "watch",
            abstract: "Watch an object and show notifications, until enter is pressed.")
        @Argument(help: "The object.") var object: String
        @OptionGroup var options: PoolOptions

        /// Runs until a line or the end of standard input is read.
        func run(in rados: RadosAdministration) async throws {
            let write = rados.write
            let watch = try await rados.run("adding watch to", object) { pool, name in
                let cookie = CookieBox()
                let watch = try await pool.watch(name) { event in
                    switch event {
                    case .notification(let number, let notifier, let payload):
                        write(
                            "NOTIFY cookie \(cookie.value) notify_id \(number) "
                                + "from client.\(String(notifier, radix: 16))\n" + HexDump.lines(payload))
                        return payload
                    case .missed: write("ERROR cookie \(cookie.value) err (110) Connection timed out: watching again\n")
                    case .ended(let errno):
                        write("ERROR cookie \(cookie.value) err (\(errno)) \(String(cString: strerror(errno)))\n")
                    }
                    return .empty
                }
                cookie.set(watch.cookie)
                return watch
            }
            write("press enter to exit...\n")
            _ = try? await NIOThreadPool.singleton.runIfActive {
                var byte: UInt8 = 0
                while Glibc.read(STDIN_FILENO, &byte, 1) == 1, byte != UInt8(ascii: "\n") {}
            }
            await watch.close()
        }
    }

    struct Notify: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "notify", abstract: "Send a notification to the watchers of an object.")
        @Argument(help: "The object.") var object: String
        @Argument(help: "The message.") var message: String
        @OptionGroup var options: PoolOptions

        /// Shows the watchers' acknowledgements. Fails if some watchers timed out.
        func run(in rados: RadosAdministration) async throws {
            let result = try await rados.run("calling notify on", object) {
                try await $0.notify($1, Bytes(message))
            }
            for reply in result.answers {
                let line =
                    "reply client.\(String(reply.client, radix: 16)) cookie \(reply.cookie) : "
                    + "\(reply.payload.count) bytes\n"
                rados.write(line + (reply.payload.isEmpty ? "" : HexDump.lines(reply.payload)))
            }
            for watcher in result.missed {
                rados.write("timeout client.\(String(watcher.client, radix: 16)) cookie \(watcher.cookie)\n")
            }
            if !result.missed.isEmpty { throw rados.failure("calling notify on", object, errno: ETIMEDOUT) }
        }
    }
}
