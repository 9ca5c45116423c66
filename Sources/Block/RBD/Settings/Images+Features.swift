import Protocol
import RADOS
import Wire

extension Images {
    /// Enables or disables features. Features that are already in that state are skipped. Throws EINVAL or EOPNOTSUPP
    /// for one that cannot be changed, and EBUSY if the lock is disabled while a client writes.
    public func setFeatures(_ features: Set<ImageFeature>, _ isOn: Bool, of name: Name) async throws(RBDError) {
        try await FeatureEditor(self).setFeatures(features, isOn, of: name)
    }
}
