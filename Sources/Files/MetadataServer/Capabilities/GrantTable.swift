import FileWire

/// The sets of `F` rights that a client can get for a regular file. Clients work correctly only with the sets that Ceph
/// grants. For example, with `Fc` and `Fw` but no `Fb`, libcephfs bypasses its cache for writes, and then reads stale
/// data.
package enum GrantTable {
    /// The preferred set comes first.
    package static let sets: [Rights] = [
        .content,
        [.cacheSize, .cacheData, .buffer],
        [.cacheData, .buffer],
        .reading,
        [.read, .write],
        .read,
        // Ceph never grants these two sets, but they are safe, because they cache no data. `Fs` serves `stat` before a
        // client has the epoch barrier. `Fw` lets Linux write to an empty file that it must not read yet.
        .cacheSize,
        .write,
        .cacheData,
        [],
    ]

    /// Reduces `held` to a valid set within `allowed`.
    static func shrink(_ held: Rights, to allowed: Rights) -> Rights {
        let kept = held.intersection(allowed)
        return held.subtracting(kept).overlaps(.content) ? grow([], by: kept) : kept
    }

    /// Extends `held` to the best valid set, using rights from `available`. `held` itself may be invalid, because
    /// clients can drop single rights.
    static func grow(_ held: Rights, by available: Rights) -> Rights {
        let (all, content) = (held.union(available), held.intersection(.content))
        return all.subtracting(.content).union(
            sets.first { $0.isSubset(of: all) && content.isSubset(of: $0) } ?? content)
    }

    /// True if `rights` is a valid set, or leaves the `F` rights unchanged.
    package static func allows(_ rights: Rights, after previous: Rights) -> Bool {
        sets.contains(rights.intersection(.content)) || !rights.symmetricDifference(previous).overlaps(.content)
    }
}
