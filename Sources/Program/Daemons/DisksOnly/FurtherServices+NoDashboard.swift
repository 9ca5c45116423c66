import ClusterMap
import Logging
import Monitor
import MonitorModel

extension FurtherServices {
    static func runDashboard(beside monitor: MonitorDaemon, at endpoint: Endpoint, directory: String) async {
        guard await monitor.dashboardState()?.settings != nil else { return }
        DaemonLog.logger("dashboard").error("\(missing("the dashboard").description)")
    }
}
