import ClusterMap
import PlacementGroup
import Wire

/// Epochs that were lost with a monitor's disk, after which the monitor continued from an older copy of its maps
/// (`MapLog.goOn`).
extension OSDCore {
    /// Records an empty epoch that replaces a lost one. After the last such epoch, every PG is notified before it
    /// starts. Any OSD with a copy may have taken writes in the lost epochs, so a PG serves only after all such OSDs
    /// have replied.
    func recordLostEpoch(_ increment: OSDMap.Increment, after before: OSDMap) {
        guard !increment.isEmpty else {
            lostSince = lostSince ?? increment.epoch
            return
        }
        guard let first = lostSince else { return }
        lostSince = nil
        let lost = "epochs \(first) to \(before.epoch), which the monitor has lost"
        guard !isServing else { return stop(because: "\(id) has missed \(lost): restart it") }
        let osds = before.osdsInOrder.map(\.id)
        unhosted.recordLostEpochs(first...before.epoch, among: osds)
        for pg in hosted.all {
            guard pg.lose(first...before.epoch, among: osds) else {
                return stop(because: "PG \(pg.id) was split or merged in \(lost): its maps do not fit this disk")
            }
        }
    }
}
