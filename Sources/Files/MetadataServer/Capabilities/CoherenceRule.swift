/// The rules that keep the caches of clients coherent. The simulation disables one rule at a time, to prove that it
/// detects the resulting violation.
package enum CoherenceRule: CaseIterable, Sendable {
    /// Clients get only the sets of rights in `GrantTable`: for example, never `Fc` and `Fw` without `Fb`.
    case grantOnlyKnownSets
    /// A right is granted only after other clients have released the rights that conflict with it.
    case awaitConflictingRights
    /// Linux must drop the pages that it has mapped without `Fc` before it can cache again.
    case dropMappedPages
    /// A silent client keeps its rights for the session timeout.
    case awaitSessionTimeout
    /// A silent client that may have unflushed changes is evicted, not marked stale.
    case evictSilentWriters
    /// After a takeover, the server waits for missing clients until they no longer trust their caches.
    case awaitReconnects
    /// After a takeover, the server evicts stale clients, which would reclaim rights that they have lost.
    case evictStaleAtTakeover
    case endBlocklistedSessions
    case refuseBlocklistedClients
}
