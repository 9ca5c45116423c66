import Conditions
import FileFormat
import FileWire
import Glibc
import Testing

@Suite struct LockTests {
    private let world = World(Seeded(seed: 1))
    private let (linux, other): (ModelClient, ModelClient)
    private let file: InodeNumber

    init() throws {
        (linux, other) = (world.addClient(isLinux: true), world.addClient())
        file = try other.call(.mknod, "file").inode
    }

    /// The arguments of an `fcntl` lock on ten bytes. Rule 3 cancels a request.
    private func arguments(_ kind: FileLock.Kind, at start: UInt32 = 0, rule: UInt32 = 1, waits: Bool = false) -> [Int:
        UInt32]
    {
        [0: rule | UInt32(kind.rawValue) << 8, 18: start, 26: 10, 34: waits ? 1 : 0]
    }

    private func lock(_ client: ModelClient, _ kind: FileLock.Kind, waits: Bool = false) throws -> Int32 {
        try client.call(.setLock, "", base: file, arguments: arguments(kind, waits: waits)).errno
    }

    private func cancel(_ client: ModelClient, at start: UInt32 = 0) throws {
        #expect(
            try client.call(.setLock, "", base: file, arguments: arguments(.unlocked, at: start, rule: 3)).errno == 0)
    }

    /// The cancellation comes `steps` events after the holder's unlock. With -1, it comes first.
    @Test(arguments: -1..<12) func cancelledRequestLeavesNoLock(steps: Int) throws {
        var result: Int32?
        #expect(try lock(other, .exclusive) == 0)
        linux.request(.setLock, "", base: file, arguments: arguments(.exclusive, waits: true)) { result = $0.errno }
        world.run(seconds: 1)
        #expect(result == nil)
        if steps < 0 { try cancel(linux) }
        other.request(.setLock, "", base: file, arguments: arguments(.unlocked)) { _ in }
        for _ in 0..<max(0, steps) { world.step() }
        if steps >= 0 { try cancel(linux) }
        world.run { result != nil }
        #expect(try (result == EINTR || steps >= 0) && lock(other, .exclusive) == 0)
    }

    @Test(arguments: [[0, 0], [0, 5], [5, 0]] as [[UInt32]]) func twoThreadsCancelOverlappingGrants(starts: [UInt32])
        throws
    {
        var grants = 0
        #expect(try lock(other, .exclusive) == 0)
        for start in starts.sorted() {
            linux.request(.setLock, "", base: file, arguments: arguments(.exclusive, at: start, waits: true)) { _ in
                grants += 1
            }
        }
        world.run(seconds: 1)
        #expect(try lock(other, .unlocked) == 0)
        world.run { grants == 2 }
        try cancel(linux, at: starts[0])
        #expect(try lock(other, .shared) == EAGAIN)
        try cancel(linux, at: starts[1])
        #expect(try lock(other, .exclusive) == 0)
    }

    @Test func cancelledUpgradeKeepsTheSharedLock() throws {
        #expect(try lock(linux, .shared, waits: true) == 0 && lock(linux, .exclusive, waits: true) == 0)
        try cancel(linux)
        #expect(try lock(other, .exclusive) == EAGAIN && lock(other, .shared) == 0)

        // This time the request still waits.
        linux.request(.setLock, "", base: file, arguments: arguments(.exclusive, waits: true)) { _ in }
        try cancel(linux)
        #expect(try lock(other, .exclusive) == EAGAIN)
    }

    @Test func libcephfsKeepsALockThatRacesWithItsCancellation() throws {
        #expect(try lock(other, .exclusive, waits: true) == 0)
        try cancel(other)
        #expect(try lock(linux, .shared) == EAGAIN)
    }
}
