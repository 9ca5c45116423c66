import ClusterMap
import Messenger
import NIOCore
import Protocol
import Wire

/// Sends and answers the messages of `LinkProbes`.
extension OSDShell {
    var linkFaults: [LinkFault] { probes.faults }

    func probeLinks() {
        guard !isStopped else { return }
        if let map = monitor.map {
            let (expired, targets) = probes.startNextRound(in: map)
            for session in expired { messenger.close(session) }
            for target in targets {
                let session = messenger.connect(to: target.endpoint, expecting: .osd(target.osd))
                probes.started(session, to: target)
                sendProbe(bytes: 0, isReply: false, on: session)
            }
            messenger.requestTurnEnd()
        }
        loop.assumeIsolated().scheduleTask(in: .milliseconds(LinkProbes.roundMilliseconds)) { [self] in probeLinks() }
    }

    func receivedProbe(bytes: UInt16, isReply: Bool, on session: SessionID) {
        guard isReply else { return sendProbe(bytes: bytes, isReply: true, on: session) }
        guard probes.owns(session) else { return }
        guard probes.answered(on: session) else { return messenger.close(session) }
        sendProbe(bytes: LinkProbes.largeBytes, isReply: false, on: session)
    }

    private func sendProbe(bytes: UInt16, isReply: Bool, on session: SessionID) {
        messenger.send(.heartbeat(.probe(bytes: bytes, isReply: isReply)), to: session)
    }
}
