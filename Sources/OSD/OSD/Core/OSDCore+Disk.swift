import ObjectStore
import Protocol
import Storage
import Wire

/// Disks that hang, fail or return wrong data.
extension OSDCore {
    /// Checks whether the disk hangs. Call this every second.
    ///
    /// While the disk hangs, this OSD answers no heartbeats and does not report that it is alive. So the OSD is marked
    /// down, and its PGs continue on other OSDs. It rejoins automatically when the disk responds. If it stayed up, it
    /// would block writes to its PGs, and also reads after the next acting set change.
    func checkForHangingDisk() {
        let operation = environment.store.checkForHungOperation()
        // Reported on every call, because the previous report may have been lost with the monitor connection.
        if let operation { sendToMonitor(DiskFault(.hangs, operation)) }
        guard isDiskHanging != (operation != nil) else { return }
        isDiskHanging.toggle()
        if let operation {
            environment.warn("\(id): the disk hangs, and others continue without it: \(operation)")
        } else {
            environment.logNotice("\(id): the disk works again")
            sendUpThruRequest()
        }
    }

    /// Stops after a store failure. Reports the reason to the monitors, so that they do not blame the network. A
    /// disk without space has not failed.
    func stop(after error: StoreError) {
        if error.code != .noSpace { sendToMonitor(DiskFault(.failed, error.description)) }
        stop(because: error.description)
    }

    private func sendToMonitor(_ fault: DiskFault) {
        guard let map, map.supports(.diskFaultReports) else { return }
        var report = OSDStatistics(id: id, incarnation: incarnation, epoch: map.epoch, capacity: 0, used: 0, groups: [])
        (report.diskFault, report.repairs, report.storeLocation) = (fault, repairs, storeLocation)
        sendToMonitor(.statistics(report))
    }

    public func foundDamage(in object: ObjectID) {
        repairs += 1
        guard repairs <= OSDLimits.maxLoggedRepairs else { return }
        let rest = repairs == OSDLimits.maxLoggedRepairs ? "; further ones are only counted" : ""
        environment.warn("\(id): its copy of \(object) is damaged, and is replaced by another OSD's\(rest)")
    }
}
