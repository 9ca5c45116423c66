import Scenarios
import Simulation

/// What sees the requests of all machines.
protocol RequestObserver: AnyObject {
    func began(_ request: Request, at machine: Machine)
    func ended(_ request: Request, at machine: Machine, _ result: Request.Result)
}

/// A machine whose programs use one disk. Like a file system, it has only one change of a block in flight, unless its spec
/// says otherwise.
///
/// A change that was slow has met a fault. So its blocks are soon changed again, and from then on read before each change.
final class Machine {
    /// The most blocks of a request that fills or reads the whole disk.
    private static let largestRequest = 32

    private static let slowMicroseconds: UInt64 = 1_000_000
    private static let stuckMicroseconds: UInt64 = 20_000_000

    let spec: MachineSpec
    /// No other machine of the run has it.
    let number: Int
    let disk: DiskModel
    let driver: any DiskDriver
    let startTime: UInt64
    /// The objects of its disk, if they are known.
    var layout: DiskLayout?
    var attachment: Attachment?
    /// When it has taken its disk back from a twin.
    var returns: [UInt64] = []
    private unowned let site: Site
    private unowned let observer: any RequestObserver
    /// Oldest first.
    private(set) var pending: [Request] = []
    private var suspectBlocks: Set<Int> = []
    private(set) var isStopped = false
    /// False once its programs should end.
    var isWorking = true

    init(
        _ spec: MachineSpec, number: Int, using disk: DiskModel, through driver: any DiskDriver, _ site: Site,
        _ observer: any RequestObserver
    ) {
        (self.spec, self.number, self.disk, self.driver) = (spec, number, disk, driver)
        (self.site, self.observer, startTime) = (site, observer, site.now)
    }

    var name: String { "\(spec.name) (\(spec.client) to \(spec.disk))" }
    var isRunning: Bool { !isStopped && driver.failure == nil }

    /// A command may have cut it off on purpose.
    var mayFail: Bool { disk.withImage.contains(where: \.mayFail) || attachment?.mayBeRemoved == true }

    var gateways: [Int] { spec.gateways(in: site.world) }

    /// True for another machine with the same NQN and the same disk.
    func isTwin(of other: Machine) -> Bool {
        other !== self && other.disk === disk && spec.client == .nvme && other.spec.holder == spec.holder
    }

    private var isOrdered: Bool { spec.overlaps && spec.keepsOrder }

    func stop() {
        guard !isStopped else { return }
        isStopped = true
        driver.close()
        for request in pending { observer.ended(request, at: self, .lost) }
        pending = []
    }

    private func submit(_ kind: Request.Kind, _ blocks: Range<Int>, then done: @escaping () -> Void) {
        submit(kind, blocks, reporting: { _ in done() })
    }

    /// The result is nil if the machine cannot send the request now.
    func submit(_ kind: Request.Kind, _ blocks: Range<Int>, reporting done: @escaping (Request.Result?) -> Void) {
        let overlapped = kind == .read ? [] : pending.filter { $0.kind != .read && $0.blocks.overlaps(blocks) }
        guard isRunning, isOrdered || overlapped.isEmpty else { return site.events.after(1000) { done(nil) } }
        for earlier in overlapped { earlier.wasOverlapped = true }
        let request = Request(
            kind, blocks, moment: site.moments.next(), time: site.now, stream: isOrdered ? number : nil)
        request.completion = { [self, unowned request] result in
            guard !isStopped else { return }
            observer.ended(request, at: self, result)
            pending.removeAll { $0 === request }
            done(result)
        }
        pending.append(request)
        observer.began(request, at: self)
        driver.submit(request)
    }

    /// Changes that were in flight when its attachment was removed must not be applied later.
    func noteRemovedAttachment() {
        guard let removal = attachment?.removal else { return }
        for request in pending { request.change?.abandon(at: removal) }
    }

    /// Call this every second. While all its programs wait, a machine still reads now and then. Only a segment that it
    /// sends reveals a connection that the gateway's host has forgotten.
    func readIfStuck() {
        guard let newest = pending.last, newest.startTime + Self.stuckMicroseconds < site.now else { return }
        submit(.read, newest.blocks, then: {})
    }

    // MARK: Programs

    func start(_ load: Load) {
        let end = load.seconds == 0 ? .max : site.now + UInt64(load.seconds) * 1_000_000
        for _ in 0..<load.programs { runProgram(of: load, until: end) }
    }

    private func runProgram(of load: Load, until end: UInt64) {
        let dice = site.dice
        site.events.after(UInt64(dice.number(in: 1...max(1, load.pauseMilliseconds) * 1000))) { [self] in
            guard isRunning, isWorking, site.now < end, let (size, isReadOnly) = driver.geometry, size > 0 else {
                return
            }
            let span = load.span == 0 ? size : min(size, load.span), first = dice.number(in: 0...span - 1)
            let count = dice.number(in: (load.blocks + 1) / 2...load.blocks)
            let isChange = !isReadOnly && dice.chance(percent: load.writePercent)
            let kind: Request.Kind = !isChange ? .read : dice.chance(percent: 90) ? .write : dice.pick(.discard, .zero)
            let (blocks, next) = (first..<min(size, first + count), { [self] in runProgram(of: load, until: end) })
            if kind == .read { submit(kind, blocks, then: next) } else { change(kind, blocks, then: next) }
        }
    }

    private func change(_ kind: Request.Kind, _ blocks: Range<Int>, then done: @escaping () -> Void) {
        func send() {
            let start = site.now
            var isDone = false
            submit(kind, blocks) { [self] in
                isDone = true
                guard site.now - start > Self.slowMicroseconds, isWorking else { return done() }
                suspectBlocks.formUnion(blocks)
                change(.write, blocks, then: done)
            }
            guard isOrdered, blocks.count > 1 else { return }
            site.events.after(Self.slowMicroseconds) { [self] in
                guard !isDone else { return }
                for block in [blocks.lowerBound, blocks.upperBound - 1] { submit(.write, block..<block + 1, then: {}) }
            }
        }
        if blocks.contains(where: suspectBlocks.contains) { submit(.read, blocks, then: send) } else { send() }
    }

    /// Writes or reads these blocks in their order.
    func sweep(_ kind: Request.Kind, _ blocks: ArraySlice<Int>, then done: @escaping () -> Void = {}) {
        guard isRunning, let first = blocks.first, let size = driver.geometry?.blocks, first < size,
            kind == .read || isWorking
        else {
            return done()
        }
        let count = zip(blocks, first..<min(size, first + Self.largestRequest)).prefix { $0 == $1 }.count { _ in true }
        submit(kind, first..<first + count) { [self] in sweep(kind, blocks.dropFirst(count), then: done) }
    }
}
