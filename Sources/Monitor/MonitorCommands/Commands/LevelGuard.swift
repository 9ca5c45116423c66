import ClusterMap
import Glibc
import Wire

extension MapDraft {
    /// Refuses a feature that earlier releases cannot read, as long as the cluster can still be downgraded to them.
    func require(_ feature: ClusterFeature, for subject: String? = nil) throws(CommandFailure) {
        if let refusal = map.level.refusal(of: feature, subject: subject) { throw CommandFailure(EOPNOTSUPP, refusal) }
    }
}
