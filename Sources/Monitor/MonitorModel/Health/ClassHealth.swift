import ClusterMap
import Protocol
import Wire

extension ClusterView {
    /// Checks that all OSDs have loaded the same object classes. A class call runs on the object's primary, which can
    /// be any OSD.
    func checkObjectClasses(_ add: AddCheck) {
        let osds = map.osdsInOrder.compactMap { id, record -> (id: OSDID, classes: [LoadedClass])? in
            guard record.isUp, let report = watch.reports[id]?.statistics, report.incarnation == record.incarnation
            else { return nil }
            return (id, report.classes)
        }
        let lines = Set(osds.flatMap { $0.classes.map(\.name) }).sorted().compactMap { name -> String? in
            let byVersion = Dictionary(grouping: osds) { $0.classes.first { $0.name == name }?.version }
            guard byVersion.count > 1 else { return nil }
            let parts = byVersion.sorted { $0.key.map(Int.init) ?? .max < $1.key.map(Int.init) ?? .max }.map {
                ($0.key.map { "version \($0)" } ?? "missing") + " on "
                    + $0.value.map { "\($0.id)" }.joined(separator: " ")
            }
            return "class '\(Text.clean(name))': " + parts.joined(separator: ", ")
        }
        add("OSD_CLASSES_DIFFER", .warning, "OSDs differ in \(lines.count) object class(es)", lines.count, lines)
    }
}
