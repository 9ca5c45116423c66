import FileWire

/// The sets of `F` bits that a client can get for a regular file. Clients work correctly only with the sets that Ceph
/// grants. With `Fc` and `Fw` but without `Fb`, libcephfs writes past its cache, and then reads from that.
package enum GrantTable {
    /// The preferred set comes first.
    package static let sets: [Rights] = [
        .content,
        [.cacheSize, .cacheData, .buffer],
        [.cacheData, .buffer],
        .reading,
        [.read, .write],
        .read,
        // Ceph lacks these two, which cache no data. One serves `stat` before a client knows the barrier. The other
        // lets Linux write to an empty file that it must not read yet.
        .cacheSize,
        .write,
        .cacheData,
        [],
    ]

    /// The bits that are left of `held` when only the `allowed` ones may stay.
    static func shrink(_ held: Rights, to allowed: Rights) -> Rights {
        let kept = held.intersection(allowed)
        return held.subtracting(kept).overlaps(.content) ? grow([], by: kept) : kept
    }

    /// `held` with as many of the `available` bits as make a set. A client may have dropped bits, so `held` need not be one.
    static func grow(_ held: Rights, by available: Rights) -> Rights {
        let (all, content) = (held.union(available), held.intersection(.content))
        return all.subtracting(.content).union(
            sets.first { $0.isSubset(of: all) && content.isSubset(of: $0) } ?? content)
    }

    /// Whether a message may change the bits of a client in this way.
    package static func allows(_ rights: Rights, after former: Rights) -> Bool {
        sets.contains(rights.intersection(.content)) || !rights.symmetricDifference(former).overlaps(.content)
    }
}
