import Wire

/// Tells the deleted pools that can still come back from those that are gone.
package protocol KeptPoolSource {
    func isKept(_ pool: PoolID) async -> Bool
}
