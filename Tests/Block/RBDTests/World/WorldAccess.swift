import Protocol

import RBD

/// An `ImageAccess` over a `WorldDisk`, for copying.
struct WorldAccess: ImageAccess {
    let disk: WorldDisk
    var label: String { "\(disk.info.name)" }
    var size: UInt64 { disk.image.size }
    var layout: ImageLayout { disk.info.header.layout }

    func begin(_ operation: ImageOperation) -> PendingOutcome {
        let pending = PendingOutcome()
        disk.begin { image, reply in
            image.begin(operation, reply: reply)
        } ended: {
            pending.finish($0 ?? .failed(errno: Errno.inputOutput))
        }
        return pending
    }
}
