import ClusterMap
import Messenger
import Wire

/// A fault that makes an OSD slow, but does not stop it.
public enum Sickness: String, CaseIterable, Sendable {
    case slowDisk = "slow disk"
    case packetLoss = "lossy host"
    case incomingLoss = "lossy host one way"
    case delay = "slow link"
}

extension SimulatedCluster {
    var hasSlowOSD: Bool { newestMap.osds.contains { $0.value.slowStage != nil } }

    func inject(_ sickness: Sickness, into index: Int) {
        let osd = Entity.osd(OSDID(Int32(index)))
        count(sickness.rawValue, "\(osd)")
        guard sickness != .slowDisk else {
            disks[index]?.isSick = true
            return
        }
        let bad = sickness == .delay ? LinkQuality(delayMicroseconds: 50_000) : LinkQuality(lossPercent: 5)
        network.quality = { from, to in to == osd || from == osd && sickness != .incomingLoss ? bad : LinkQuality() }
    }

    func endSickness() {
        guard wasSick else { return }
        for disk in disks { disk?.isSick = false }
        network.quality = { _, _ in LinkQuality() }
    }

    /// Waits for as long as health says that a repaired OSD stays demoted. False if health names no such OSD. A sick OSD
    /// returns whenever the others are down, and each new demotion doubles its backoff.
    func waitForBackoff() -> Bool {
        guard let wait = healthText.firstMatch(of: /it must wait for another (\d+) s/), let seconds = UInt64(wait.1)
        else { return false }
        run(milliseconds: seconds * 1000)
        return true
    }

    private var wasSick: Bool { Sickness.allCases.contains { faults[$0.rawValue] != nil } }

    /// Makes an OSD sick, and waits until it may be set aside. The next faults happen in that state. A run has at most
    /// one sickness, because each doubles the backoff.
    func injectSickness() throws {
        guard !wasSick, rottingDisk == nil, try waitUntilClean(),
            let sickness = Sickness.allCases.randomElement(using: &random)
        else { return }
        let index = anyOSD()
        inject(sickness, into: index)
        if run(seconds: 25, until: { newestMap.osds[OSDID(Int32(index))]?.slowStage == .setAside }) {
            count("osd set aside")
        }
    }
}
