import ClusterMap
import Glibc
import SimulatedLinux
import Simulation
import Wire

/// Linux 6.1 with native multipath. It stays on an optimized path, and otherwise takes the first usable one. Requests wait
/// while any path may return. As Linux does since 6.10, it gives a path up after a refusal with "do not retry".
final class LinuxNVMe: DiskDriver {
    private static let mostRetries = 5

    let stack: NetworkStack
    let events: EventQueue
    let subsystem: String
    let nqn: String
    let id: UniqueID
    private var paths: [NVMePath] = []
    private var current: NVMePath?
    private var waiting: [Request] = []
    private var retries: [Int: Int] = [:]
    private var blockShift = 9
    private(set) var geometry: (blocks: Int, isReadOnly: Bool)?
    private(set) var failure: String?

    init(
        _ subsystem: String, as nqn: String, id: UniqueID, at gateways: [Endpoint], from stack: NetworkStack,
        _ events: EventQueue
    ) {
        (self.subsystem, self.nqn, self.id, self.stack, self.events) = (subsystem, nqn, id, stack, events)
        paths = gateways.map { NVMePath(to: $0, of: self) }
    }

    var isConnected: Bool { paths.contains(where: \.isLive) }

    var flows: [UInt16] { (paths.filter { $0 === current } + paths.filter { $0 !== current }).flatMap(\.flows) }

    func submit(_ request: Request) {
        guard failure == nil else { return request.completion(.lost) }
        waiting.append(request)
        sendWaiting()
    }

    func close() {
        (failure, waiting) = (failure ?? "it was disconnected", [])
        for path in paths { path.shutDown() }
    }

    private func command(for request: Request) -> NVMeQueue.Command {
        let (first, count) = (request.offset >> blockShift, request.length >> blockShift)
        switch request.kind {
        case .read: return .init(0x02, namespace: 1, [first, 0, count - 1], reads: request.length)
        case .write: return .init(0x01, namespace: 1, [first, 0, count - 1], data: request.payload)
        case .zero: return .init(0x08, namespace: 1, [first, 0, count - 1])
        case .discard:
            var range = [UInt8](zeros: 16)
            range.set(4, little: count, 4)
            range.set(8, little: first, 8)
            return .init(0x09, namespace: 1, [0, 4], data: range)
        }
    }

    // MARK: Events of the paths

    func found(bytes: Int, shift: Int, isReadOnly: Bool) {
        (blockShift, geometry) = (shift, geometry ?? (bytes / Request.blockBytes, isReadOnly))
    }

    func sendWaiting() {
        if current?.accessState != 1 {
            current = paths.first { $0.accessState == 1 } ?? paths.first { $0.accessState == 2 }
        }
        while failure == nil, let path = current, path.hasSpace, !waiting.isEmpty {
            let request = waiting.removeFirst()
            path.submit(command(for: request), for: request)
        }
    }

    func repeatElsewhere(_ requests: [Request]) {
        guard failure == nil else { return }
        for request in requests { request.wasRepeated = true }
        waiting = requests + waiting
        guard paths.allSatisfy(\.isRemoved) else { return sendWaiting() }
        failure = "all gateways have refused it for good"
        for request in waiting { request.completion(.lost) }
    }

    func completed(_ request: Request, _ completion: NVMeQueue.Completion) {
        guard failure == nil else { return }
        let tries = retries.removeValue(forKey: request.moment) ?? 0, isOfPath = completion.status & 0x700 == 0x300
        if completion.status == 0 {
            request.completion(.done(completion.data))
        } else if completion.status & 0x4000 == 0, tries < Self.mostRetries {
            // Multipath submits a request anew after an error of its path.
            retries[request.moment] = isOfPath ? 0 : tries + 1
            waiting.insert(request, at: 0)
        } else {
            request.completion(.failed([0x81: ENOSPC, 0x20: EPERM, 0x80: EINVAL][completion.status & 0xff] ?? EIO))
        }
        sendWaiting()
    }
}
