import ClusterMap
import Wire

extension MapLog {
    /// The map of an epoch; nil if that is dropped, or does not exist.
    package func map(at epoch: Epoch) throws(MapLogError) -> OSDMap? {
        guard epoch >= Epoch(1), epoch <= last, droppedRange(around: epoch)?.upperBound ?? epoch == epoch else {
            return nil
        }
        return try rebuildMap(at: epoch)
    }
}
