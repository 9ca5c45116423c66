/// The filter arguments of `pg ls`: states such as `active+clean`, and a pool ID.
package struct PGFilter {
    private let pool: Int64?
    private let states: [Set<Substring>]

    package init(_ words: [some StringProtocol]) {
        pool = words.lazy.compactMap { Int64($0) }.first
        states = words.filter { Int64($0) == nil }.map { Set(String($0).split(separator: "+")) }
    }

    /// True for a PG that matches the pool, if one is given, and all parts of one of the states, if any are given.
    package func matches(_ state: String, inPool pool: Int64?) -> Bool {
        guard self.pool == nil || self.pool == pool else { return false }
        let parts = Set(state.split(separator: "+"))
        return states.isEmpty || states.contains { $0.isSubset(of: parts) }
    }
}
