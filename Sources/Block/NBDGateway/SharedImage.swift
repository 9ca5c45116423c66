import RADOS
import RBD

/// What all sessions of an image in one gateway share: the event loop, and the rate limits.
final class SharedImage: SharedDisk {
    let loop: GatewayLoop
    let limits: ExportLimits
    private let loops: GatewayLoops

    init(in pool: RADOSPool, on loops: GatewayLoops) async {
        self.loops = loops
        loop = await loops.acquireLoop(in: pool)
        limits = ExportLimits(on: loop.cluster.loop)
    }

    func isGone() async -> Bool { false }

    func close() async {
        _ = try? await loop.cluster.loop.submit { [limits] in limits.stop() }.get()
        await loops.releaseLoop(loop)
    }
}
