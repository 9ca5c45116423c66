import Protocol
import RBD
import Wire

/// A host with a path to each gateway. Like Linux, it repeats the commands of a failed path on another at once. In each
/// object, it has a block of its own, to which it writes rising numbers.
final class MultipathHost: @unchecked Sendable {
    let attachment: UInt64
    private(set) var paths: [WorldPath] = []
    /// False while the host uses its paths in turn, whatever their states.
    var prefersOptimized = true
    /// True once errors are expected.
    var isBeingDetached = false
    private unowned let story: PathStory
    private var isConnecting = false
    private var turn = 0
    private var written: [UInt64: UInt64] = [:]
    private var world: ImageWorld { story.world }

    init(attachment: UInt64, in story: PathStory) { (self.attachment, self.story) = (attachment, story) }

    /// Connects to the gateways to which it has no path.
    func connect() async {
        guard !isConnecting else { return }
        isConnecting = true
        defer { isConnecting = false }
        paths.removeAll { !$0.isOpen }
        for gateway in story.gateways where !paths.contains(where: { $0.gateway === gateway }) {
            if let path = await WorldPath(at: gateway, attachment: attachment, in: story) { paths.append(path) }
        }
    }

    private func execute(first: WorldPath?, _ operation: @escaping WorldPath.Operation) async -> ImageOutcome {
        var first = first
        while true {
            let open = paths.filter(\.isOpen)
            let optimized = open.filter { $0.isOptimized && prefersOptimized }
            let best = optimized.isEmpty ? open : optimized
            turn += 1
            if best.isEmpty {
                await connect()
            } else {
                guard let outcome = await (first.take() ?? best[turn % best.count]).execute(operation) else { continue }
                guard outcome == .failed(errno: PathTracker.retryErrno) else { return outcome }
                world.count("a path backed off")
            }
            await world.time.pause(50)
        }
    }

    private func offset(in object: UInt64) -> UInt64 { object << 12 + attachment * 8 }

    /// Writes the next number, and tries `first` first. True if the write has succeeded.
    @discardableResult
    func write(to object: UInt64 = 0, first: WorldPath? = nil) async -> Bool {
        let (number, offset) = (written[object, default: 0] + 1, offset(in: object))
        let outcome = await execute(first: first) {
            $0.write(offset: offset, data: ImageNaming.number(number), reply: $1)
        }
        world.note("write \(number) of \(attachment) to \(object): \(outcome)")
        if outcome == .done {
            written[object] = number
        } else if !isBeingDetached || outcome != .failed(errno: Errno.notPermitted) {
            world.fail("a write of \(attachment) has ended with \(outcome)")
        }
        return outcome == .done
    }

    /// Reads on any path, and expects the last number.
    func verify(_ object: UInt64 = 0) async {
        let (offset, first) = (offset(in: object), paths.isEmpty ? nil : paths[world.draw(paths.count)])
        let outcome = await execute(first: first) { $0.read(offset: offset, length: 8, reply: $1) }
        if outcome.bytes(8) != ImageNaming.number(written[object] ?? 0).array {
            world.fail("\(attachment) has read \(outcome) from \(object), after write \(written[object] ?? 0)")
        }
    }
}
