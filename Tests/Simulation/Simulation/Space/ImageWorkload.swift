import Protocol
import RADOS
import Storage
import Wire

/// Uses a thick and a thin image with many snapshots, and fills the cluster with a third. Only writes may fail, for
/// lack of space, and then they must change nothing.
final class ImageWorkload {
    /// The manual's example of a schedule keeps this many snapshots.
    private static let mostSnapshots = 35
    /// Between two snapshots, an image is written at this many places, so that its versions share most blocks.
    private static let rangesPerSnapshot = 2
    private static let (thick, thin, filler) = (0, 1, 2)

    private struct Target: Hashable {
        let image: Int
        let object: Int
    }

    private unowned let cluster: SimulatedCluster
    private let client: SimulatedClient
    private var images = [
        SimulatedImage("thick", objects: 8), SimulatedImage("thin", objects: 6), SimulatedImage("filler", objects: 400),
    ]
    private var busy: Set<Target> = []
    /// Where the images are written until their next snapshot.
    private var hotRanges: [(target: Target, blocks: Range<Int>)] = []
    /// The objects of the filler that were written.
    private var filled: Set<Int> = []
    private var snapshotCommand: UInt64?
    private var nextValue: UInt32 = 1

    /// Whether the filler grows. Otherwise it is removed.
    var isFilling = false
    /// Whether the images with snapshots are used.
    var isWorking = false
    /// Wrong answers.
    private(set) var problems: [String] = []
    /// Writes that were refused for lack of space.
    private(set) var refusals = 0

    init(_ client: SimulatedClient, in cluster: SimulatedCluster) {
        (self.client, self.cluster) = (client, cluster)
        work()
    }

    var isIdle: Bool { busy.isEmpty && snapshotCommand == nil }
    var hasFiller: Bool { !filled.isEmpty }

    /// The objects with a request that has no answer.
    var pendingObjects: [String] { busy.map { "\(images[$0.image].name(of: $0.object))" }.sorted() }

    /// Writes every block of the thick image.
    func preallocate() {
        for object in images[Self.thick].objects.indices {
            write(0..<SimulatedImage.blocksPerObject, of: Target(image: Self.thick, object: object))
        }
    }

    /// Writes more to the filler at once than an OSD has in reserve.
    func flood() {
        let targets = images[Self.filler].objects.indices.map { Target(image: Self.filler, object: $0) }
        for target in targets.filter({ !filled.contains($0.object) && !busy.contains($0) }).prefix(48) {
            filled.insert(target.object)
            write(0..<SimulatedImage.blocksPerObject, of: target)
        }
    }

    /// Writes a block of each object of the images with snapshots.
    func writeEverywhere() {
        for target in targets { write(0..<1, of: target) }
    }

    /// Reads each object of the images with snapshots, also at every snapshot.
    func readAll() {
        for target in targets where !busy.contains(target) {
            let all = 0..<SimulatedImage.blocksPerObject, image = images[target.image]
            read(all, of: target, at: [nil] + image.snapshots)
        }
    }

    /// Removes the older half of the snapshots.
    func removeOlderSnapshots() {
        for _ in 0..<images[Self.thick].snapshots.count / 2 { removeSnapshot(at: 0) }
    }

    private var targets: [Target] {
        [Self.thick, Self.thin].flatMap { image in
            images[image].objects.indices.map { Target(image: image, object: $0) }
        }
    }

    // MARK: Random work

    private func work() {
        if client.hasMap {
            if isFilling { fill() } else { removeFiller() }
            if snapshotCommand != nil { finishSnapshot() } else if isWorking { useImages() }
        }
        cluster.events.after(UInt64.random(in: 5000...40_000, using: &cluster.random)) { [weak self] in self?.work() }
    }

    private func random(below count: Int) -> Int { Int.random(in: 0..<count, using: &cluster.random) }

    /// Writes in bursts, so that members run full while writes are in flight.
    private func fill() {
        guard random(below: 4) == 0 else { return }
        for _ in 0...random(below: 12) where busy.count < 24 {
            let target = Target(image: Self.filler, object: random(below: images[Self.filler].objects.count))
            guard !busy.contains(target) else { continue }
            filled.insert(target.object)
            let first = random(below: 2) == 0 ? 0 : random(below: 64)
            write(first..<first + [1, 16, 64, 64][random(below: 4)], of: target)
        }
    }

    private func removeFiller() {
        for object in filled.sorted() {
            let target = Target(image: Self.filler, object: object)
            guard !busy.contains(target) else { continue }
            filled.remove(object)
            submit(.remove, to: target)
        }
    }

    private func useImages() {
        let target = targets[random(below: targets.count)], first = random(below: SimulatedImage.blocksPerObject - 16)
        let blocks = first..<first + [1, 1, 2, 16][random(below: 4)]
        switch random(below: 100) {
        case 0..<8: snapshotCommand = cluster.administrator.command("osd pool selfmanaged-snap create", ["pool": "rbd"])
        case 8..<60:
            if hotRanges.count < Self.rangesPerSnapshot { hotRanges.append((target, blocks)) }
            let hotRange = hotRanges[random(below: hotRanges.count)]
            guard !busy.contains(hotRange.target) else { return }
            if random(below: 10) == 0 {
                submit(.discard(hotRange.blocks), to: hotRange.target)
            } else {
                write(hotRange.blocks, of: hotRange.target)
            }
        default:
            guard !busy.contains(target) else { return }
            let snapshot = images[target.image].snapshots.randomElement(using: &cluster.random)
            read(blocks, of: target, at: [random(below: 2) == 0 ? snapshot : nil])
        }
    }

    /// Both images get the snapshot, when their writes have ended.
    private func finishSnapshot() {
        guard let command = snapshotCommand, busy.allSatisfy({ $0.image == Self.filler }),
            let reply = cluster.administrator.takeReply(command)
        else { return }
        snapshotCommand = nil
        guard reply.errno == 0, let id = UInt64(String(reply.output)) else { return }
        cluster.count("image snapshot taken", "\(id)")
        hotRanges = []
        for image in [Self.thick, Self.thin] { images[image].takeSnapshot(SnapID(id)) }
        guard images[Self.thick].snapshots.count > Self.mostSnapshots else { return }
        removeSnapshot(at: random(below: Self.mostSnapshots))
    }

    private func removeSnapshot(at index: Int) {
        let removed = [Self.thick, Self.thin].map { images[$0].removeSnapshot(at: index) }
        cluster.administrator.command(
            "osd pool selfmanaged-snap rm", ["pool": "rbd", "snapid": "\(removed[0].rawValue)"])
    }

    // MARK: Requests

    private func write(_ blocks: Range<Int>, of target: Target) {
        nextValue += 1
        let quarters = cluster.options.compresses ? [0, 1, 2, 2, 3, 4][random(below: 6)] : 0
        submit(.write(blocks, SimulatedImage.value(nextValue, randomQuarters: quarters)), to: target)
    }

    private func submit(_ change: SimulatedImage.Change, to target: Target) {
        let image = images[target.image], name = image.name(of: target.object)
        busy.insert(target)
        cluster.trace("\(name): \(change)")
        let scope = SnapshotScope(snap: .head, context: image.context)
        client.submit(SimulatedImage.operation(for: change), on: name, scope: scope) { [self] errno, _ in
            cluster.trace("\(name): \(change) ended with \(errno)")
            busy.remove(target)
            switch (change, errno) {
            case (_, 0), (.remove, Errno.noEntry): images[target.image].apply(change, to: target.object)
            case (.write, Errno.noSpace): refusals += 1
            // The only copy of an object never changes, and the other members may have no space for it.
            case (.discard, Errno.noSpace) where cluster.lacksSpaceForCopies: refusals += 1
            default: problems.append("\(name): \(change) failed with errno \(errno)")
            }
        }
    }

    /// Reads at these snapshots in turn; nil is the present state.
    private func read(_ blocks: Range<Int>, of target: Target, at snapshots: [SimulatedImage.Snapshot?]) {
        guard let snapshot = snapshots.first else {
            busy.remove(target)
            return
        }
        let image = images[target.image], name = image.name(of: target.object)
        let expected = Array((snapshot?.objects ?? image.objects)[target.object][blocks])
        busy.insert(target)
        let scope = SnapshotScope(snap: snapshot?.id ?? .head, context: .none)
        client.submit(SimulatedImage.read(blocks), on: name, scope: scope) { [self] errno, data in
            let found = SimulatedImage.values(in: data, of: blocks)
            if errno != 0 && errno != Errno.noEntry || found != expected {
                problems.append("\(name) at \(scope.snap), blocks \(blocks): errno \(errno), \(found) for \(expected)")
            }
            read(blocks, of: target, at: Array(snapshots.dropFirst()))
        }
    }
}
