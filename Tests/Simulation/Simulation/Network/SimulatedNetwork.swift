import ClusterMap
import Messenger
import Protocol
import Wire

/// Byte streams between processes, and their faults: streams delay their data, hold it back while the connection is
/// blocked, break with everything in flight, and damage data. As in TCP, a blocked stream tries again after ever longer
/// pauses, also when its sender has closed it. The host of a stalled process acknowledges data.
package final class SimulatedNetwork {
    private struct Direction: Hashable {
        var from: Entity
        var to: Entity
    }

    /// Linux's longest retransmission timeout.
    private static let longestPause: UInt64 = 120_000_000

    package let events: EventQueue
    var random: SeededGenerator
    private var listeners: [Endpoint: any Listener] = [:]
    /// Both directions of every stream, in the order of their creation, so that a seed always picks the same.
    private var streams: [(Pipe, Pipe)] = []
    /// Nothing is delivered from the first to the second.
    private var blocked: Set<Direction> = []
    /// Processes that do not run for a while.
    private var stalled: Set<Entity> = []
    /// Hosts without a cable, each as its processes.
    private var unplugged: [Set<Entity>] = []
    private var lastPort: UInt16 = 32768
    /// Decides on the packets that nothing else blocks.
    package var filter: ((Packet) -> Packet.Verdict)?
    /// The IP address of a process.
    package var address: (Entity) -> String = { _ in "127.0.0.1" }
    /// The quality of the link from the first to the second.
    package var quality: (Entity, Entity) -> LinkQuality = { _, _ in LinkQuality() }
    /// A digest of everything that was delivered.
    private(set) var digest: UInt64 = 0

    package init(events: EventQueue, seed: UInt64) {
        self.events = events
        random = SeededGenerator(seed: seed)
    }

    package func listen(_ listener: any Listener, at endpoint: Endpoint) { listeners[endpoint] = listener }

    /// Runs `body` after this time, or later if the process is stalled then. Never if it has ended.
    package func after(_ microseconds: UInt64, on node: any NetworkNode, _ body: @escaping () -> Void) {
        events.after(microseconds) { [self] in
            guard node.isAlive else { return }
            if isStalled(node.entity) { after(20_000, on: node, body) } else { body() }
        }
    }

    /// Holds back everything from one to the other for a while; it is delivered afterwards.
    func block(from: Entity, to: Entity) { blocked.insert(Direction(from: from, to: to)) }

    func unblock(from: Entity, to: Entity) { blocked.remove(Direction(from: from, to: to)) }

    /// Ends all blocks and stalls, and plugs all hosts in.
    func unblockAll() { (blocked, stalled, unplugged) = ([], [], []) }

    /// Pulls the cable of a host: its processes reach only each other.
    func unplug(_ host: Set<Entity>) { unplugged.append(host) }

    func plugIn(_ host: Set<Entity>) { unplugged.removeAll { $0 == host } }

    /// Stops a daemon's process, but not its host.
    package func stall(_ entity: Entity) { stalled.insert(entity) }

    package func resume(_ entity: Entity) { stalled.remove(entity) }

    func isStalled(_ entity: Entity) -> Bool { !stalled.isEmpty && stalled.contains(entity) }

    /// Ignores the filter, which needs a port.
    func isBlocked(from: Entity, to: Entity) -> Bool {
        !blocked.isEmpty && blocked.contains(Direction(from: from, to: to))
            || unplugged.contains { $0.contains(from) != $0.contains(to) }
    }

    private func verdict(on packet: Packet) -> Packet.Verdict {
        isBlocked(from: packet.from, to: packet.to) ? .drop : filter?(packet) ?? .pass
    }

    /// True if a packet arrives, and so does its acknowledgement.
    package func isAnswered(_ packet: Packet) -> Bool {
        verdict(on: packet) == .pass && verdict(on: packet.reply) == .pass
    }

    /// True if a keepalive probe of the sender is answered.
    package func isAnswered(on pipe: Pipe) -> Bool { isAnswered(pipe.packet) }

    func latency() -> UInt64 { UInt64.random(in: 20...400, using: &random) }

    /// The time that one segment takes on a link.
    func latency(from: Entity, to: Entity) -> UInt64 {
        let link = quality(from, to)
        return latency() + link.microseconds(afterLosses: link.losses(using: &random))
    }

    // MARK: Streams

    /// Sends a connection request. The system repeats it after `pause`, unless that is nil.
    package func dial(_ dialer: any Dialer, of node: any NetworkNode, to endpoint: Endpoint, pause: UInt64? = 1_000_000)
    {
        let time = listeners[endpoint].map { latency(from: node.entity, to: $0.entity) } ?? latency()
        after(time, on: node) { [self] in
            guard dialer.isDialing else { return }
            guard let target = listeners[endpoint] else { return dialer.refused() }
            var request = Packet(from: node.entity, to: target.entity, port: endpoint.port)
            if [.reject, .reset].contains(verdict(on: request)) { return dialer.refused() }
            guard isAnswered(request) else {
                guard let pause else { return }
                return events.after(pause) { [self] in dial(dialer, of: node, to: endpoint, pause: 2 * pause) }
            }
            lastPort = lastPort == .max ? 32768 : lastPort + 1
            request.flow = lastPort
            guard target.isAlive, let far = target.accept(from: Endpoint(host: address(node.entity), port: lastPort))
            else { return dialer.refused() }
            let out = Pipe(from: node, dialer, to: target, far, request)
            let back = Pipe(from: target, far, to: node, dialer, request.reply)
            (out.reverse, back.reverse) = (back, out)
            (out.lastAcknowledgement, back.lastAcknowledgement) = (events.now, events.now)
            dialer.attach(out: out, back: back)
            far.attach(out: back, back: out)
            streams.append((out, back))
            dialer.connected()
        }
    }

    /// What the sender's TCP knows.
    package func transportState(of pipe: Pipe) -> TransportState {
        if isAnswered(pipe.packet) { pipe.lacksAcknowledgement = false }
        var state = pipe.transport
        if pipe.lacksAcknowledgement || !pipe.chunks.isEmpty {
            state.millisecondsWithoutAcknowledgement = UInt32((events.now - pipe.lastAcknowledgement) / 1000)
        }
        return state
    }

    /// Sends what was written.
    package func flush(_ pipe: Pipe) {
        if !isAnswered(pipe.packet) { pipe.lacksAcknowledgement = true }
        guard pipe.isOpen, !pipe.isCut, !pipe.unflushed.isEmpty else { return pipe.unflushed = [] }
        pipe.chunks.append(pipe.unflushed)
        pipe.unflushed = []
        let (link, back) = (quality(pipe.from.entity, pipe.to.entity), quality(pipe.to.entity, pipe.from.entity))
        let losses = link.losses(using: &random)
        pipe.transport.segmentsSent &+= UInt32(1 + losses)
        pipe.transport.segmentsRetransmitted &+= UInt32(losses)
        pipe.transport.roundTripMicroseconds = UInt32(400 + link.delayMicroseconds + back.delayMicroseconds)
        schedule(pipe, noEarlier: link.microseconds(afterLosses: losses))
    }

    /// The sender closes the stream after the bytes that were written.
    package func end(_ pipe: Pipe) {
        flush(pipe)
        guard pipe.isOpen, !pipe.isEnding else { return }
        pipe.isEnding = true
        schedule(pipe)
    }

    /// One more item, a chunk or the end, is delivered after some time.
    private func schedule(_ pipe: Pipe, noEarlier delay: UInt64 = 0) {
        let time = max(events.now + max(latency(), delay), pipe.lastArrival + 1)
        pipe.lastArrival = time
        pipe.scheduledItems += 1
        events.after(time - events.now) { [self] in
            pipe.scheduledItems -= 1
            arrive(pipe)
        }
    }

    /// Only the last item keeps trying a receiver that does not read, so the work does not grow with the backlog.
    private func holdBack(_ pipe: Pipe) {
        if pipe.scheduledItems > 0 { pipe.heldItems += 1 } else { schedule(pipe, noEarlier: 20_000) }
    }

    private func arrive(_ pipe: Pipe) {
        guard pipe.isOpen, pipe.to.isAlive || pipe.isRejected else { return }
        let verdict = verdict(on: pipe.firstPacket)
        if verdict == .drop || verdict == .reject, pipe.retransmission?.time ?? 0 <= events.now {
            let pause = min(
                pipe.retransmission.map { 2 * $0.pause } ?? LinkQuality.retransmissionMicroseconds, Self.longestPause)
            pipe.retransmission = (events.now + pause, pause)
        }
        if let time = pipe.retransmission?.time, time > events.now {
            return schedule(pipe, noEarlier: time - events.now)
        }
        pipe.retransmission = nil
        if verdict == .reset || pipe.isRejected && !pipe.chunks.isEmpty { return reset(pipe) }
        if self.verdict(on: pipe.packet.reply) == .pass { pipe.lastAcknowledgement = events.now }
        guard !pipe.isRejected else { return discard(pipe) }
        if pipe.isPaused || isStalled(pipe.to.entity) { return holdBack(pipe) }
        for _ in 0..<pipe.heldItems { schedule(pipe) }
        pipe.heldItems = 0
        guard !pipe.chunks.isEmpty else {
            if pipe.isEnding { hangUp(pipe) }
            return
        }
        let chunk = pipe.chunks.removeFirst()
        chunk.withUnsafeBytes { bytes in
            digest = (digest ^ UInt64(Checksum.crc32c(bytes)) ^ events.now << 32) &* 0x0000_0100_0000_01b3
            pipe.receiver.received(bytes)
        }
        pipe.sender.delivered()
    }

    private func hangUp(_ pipe: Pipe) {
        discard(pipe)
        if pipe.to.isAlive { pipe.receiver.ended(isReset: false) }
    }

    /// The sender gets a reset. A closed socket that has sent it drops its own data. After a firewall's reset, the
    /// peer notices nothing until it sends.
    private func reset(_ pipe: Pipe) {
        if let reverse = pipe.reverse {
            if pipe.isRejected { discard(reverse) } else { reverse.isRejected = true }
        }
        discard(pipe)
        if pipe.from.isAlive { pipe.sender.ended(isReset: true) }
    }

    /// The receiver no longer reads.
    func close(_ pipe: Pipe) {
        if !pipe.isRejected { discard(pipe) }
    }

    /// Nothing is delivered any more.
    package func discard(_ pipe: Pipe) {
        pipe.isOpen = false
        pipe.chunks = []
        pipe.unflushed = []
        if streams.count > 64 { streams.removeAll { !$0.0.isOpen && !$0.1.isOpen } }
    }

    // MARK: Faults

    /// A process has ended: only a part of its data is delivered, followed by the ends of its streams.
    func crashed(_ node: any NetworkNode) {
        for (out, back) in streams {
            for pipe in [out, back] where pipe.isOpen && pipe.from === node {
                pipe.chunks.removeLast(Int.random(in: 0...pipe.chunks.count, using: &random))
                pipe.unflushed = []
                end(pipe)
            }
            for pipe in [out, back] where pipe.isOpen && pipe.to === node { close(pipe) }
        }
    }

    private func anyStream() -> (Pipe, Pipe)? {
        streams.filter { $0.0.isOpen && $0.1.isOpen && !$0.0.isCut }.randomElement(using: &random)
    }

    /// Breaks a connection and loses everything in flight; the two ends notice it at different times.
    package func cutRandomConnection() {
        guard let (out, back) = anyStream() else { return }
        for pipe in [out, back] {
            pipe.isCut = true
            pipe.chunks = []
            let delay = Bool.random(using: &random) ? 0 : UInt64.random(in: 0...3_000_000, using: &random)
            events.after(delay) { [self] in if pipe.isOpen { hangUp(pipe) } }
        }
    }

    /// Flips a bit of data in flight on a random connection. False when there is none.
    func corruptRandomMessage() -> Bool {
        let pipes = streams.flatMap { [$0.0, $0.1] }.filter { $0.isOpen && !$0.chunks.isEmpty }
        guard let pipe = pipes.randomElement(using: &random),
            let index = pipe.chunks[0].indices.randomElement(using: &random)
        else { return false }
        pipe.chunks[0][index] ^= 1 << UInt8.random(in: 0..<8, using: &random)
        return true
    }
}
