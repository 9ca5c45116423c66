import RBD
import Wire

/// An NVMe controller and its session. Each of its two queues keeps its order, and may be held back for long.
final class WorldPath: PathHost, @unchecked Sendable {
    enum Queue { case admin, io }
    typealias Operation = (Image<WorldDisk, WorldDisk.Reply>, WorldDisk.Reply) -> Void

    let gateway: WorldHost
    private let story: PathStory
    private var disk: WorldDisk?
    /// Whether the host, and the gateway, still use the controller.
    private(set) var isOpen = true
    private var isServed = true
    private var wasAsked = false
    private var lastArrival: [Queue: Int] = [:]
    private var commands: [UInt64: CheckedContinuation<ImageOutcome?, Never>] = [:]
    private var confirmation: (number: UInt64, caller: CheckedContinuation<Bool, Never>)?
    private var world: ImageWorld { story.world }

    /// Nil if the gateway does not serve.
    init?(at gateway: WorldHost, attachment: UInt64, in story: PathStory) async {
        (self.gateway, self.story) = (gateway, story)
        var user = ImageUser()
        (user.attachment, user.pathHost) = (attachment, self)
        guard !gateway.isDisconnected, let disk = try? await WorldDisk.open("x", in: gateway, as: user) else {
            return nil
        }
        self.disk = disk
    }

    var isOptimized: Bool { wasAsked && disk?.image.isTakingOrOwning == true }

    // MARK: The host

    /// Nothing that the host sends on this queue arrives for this long.
    func hold(_ queue: Queue, for milliseconds: Int) {
        lastArrival[queue] = max(lastArrival[queue] ?? 0, world.time.now + milliseconds)
    }

    private func send(on queue: Queue, _ arrive: @escaping () -> Void) {
        let time = max(lastArrival[queue] ?? 0, world.time.now + world.draw(4)) + 1
        lastArrival[queue] = time
        world.time.after(time - world.time.now) { [self] in if isServed { arrive() } }
    }

    /// Nil if the host has given the controller up.
    func execute(_ operation: @escaping Operation) async -> ImageOutcome? {
        guard isOpen else { return nil }
        let number = world.nextNumber()
        return await withCheckedContinuation { caller in
            commands[number] = caller
            world.time.after(PathStory.hostTimeout) { [self] in if commands[number] != nil { giveUp() } }
            send(on: .io) { [self] in
                if !isOpen { world.count("a command arrived late") }
                wasAsked = isOptimized
                disk?.begin(operation) { [self] outcome in
                    guard let outcome, disk?.image.isShutOut == false else { return end() }
                    commands.removeValue(forKey: number)?.resume(returning: outcome)
                }
            }
        }
    }

    /// The host gives up the controller with all its commands. The gateway learns that much later.
    func giveUp() {
        guard isOpen else { return }
        isOpen = false
        for number in commands.keys.sorted() { commands.removeValue(forKey: number)?.resume(returning: nil) }
        lastArrival[.io] = max(lastArrival[.io] ?? 0, world.time.now) + 3000
        send(on: .io) { [self] in end() }
    }

    // MARK: The gateway

    var isConnected: Bool { isServed && !gateway.isDead }

    func confirm() async -> Bool {
        wasAsked = true
        guard story.asksHosts, isConnected else { return isConnected }
        confirmation.take()?.caller.resume(returning: false)
        let number = world.nextNumber()
        return await withCheckedContinuation { caller in
            confirmation = (number, caller)
            world.time.after(world.draw(4)) { [self] in
                guard isOpen else { return world.count("a dead path was not confirmed") }
                send(on: .admin) { [self] in
                    if confirmation?.number == number { confirmation.take()?.caller.resume(returning: true) }
                }
            }
        }
    }

    private func end() {
        guard isServed, let disk else { return }
        isServed = false
        confirmation.take()?.caller.resume(returning: false)
        giveUp()
        world.time.begin { [world] in
            while disk.outstanding > 0 { await world.time.pause(20) }
            await disk.close(closedCleanly: false)
        }
    }
}
