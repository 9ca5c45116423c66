import ClusterMap
import ObjectStore
import PlacementGroup
import Protocol
import Wire

/// Advancing from epoch to epoch. The cost of an epoch depends on what it changes, and on the PGs that are here.
extension OSDCore {
    /// The monitor has sent a map, and the increments from the previous map to it. The OSD processes every epoch that
    /// may have moved a PG. It skips epochs that it knows already, which happens after it asked the monitor for
    /// everything again.
    public func mapsReceived(_ newest: OSDMap, increments: [OSDMap.Increment]) {
        guard let known = map else { return applyFirstMaps(newest, increments) }
        if increments.isEmpty {
            guard newest.epoch > known.epoch else { return }
            guard Self.keepsPlacement(newest, known) else { return stopForMissedEpochs() }
            return mapReceived(newest)
        }
        for increment in increments where increment.epoch > (map?.epoch ?? .none) {
            guard let current = map, increment.epoch == current.epoch.next else {
                return stopForMissedEpochs()
            }
            mapReceived(increment.epoch == newest.epoch ? newest : current.changed(by: increment), increment)
        }
    }

    /// True if no epoch between the two maps can have moved a PG.
    private static func keepsPlacement(_ next: OSDMap, _ known: OSDMap) -> Bool {
        next.epoch == known.epoch.next || next.epoch > known.epoch && next.placesGroups(as: known)
    }

    private func stopForMissedEpochs() {
        stop(because: "\(id) did not receive every epoch after \(map?.epoch ?? .none)")
    }

    private func applyFirstMaps(_ newest: OSDMap, _ increments: [OSDMap.Increment]) {
        guard increments.isEmpty else {
            return stop(because: "\(id) received increments before any map")
        }
        mapReceived(newest)
    }

    /// Applies the next map. Maps must start at the cluster's first epoch, and must include every epoch that may have
    /// moved a PG.
    ///
    /// - Parameter increment: the changes in this map, if known. Then only the PGs that they may move are placed
    ///   again.
    public func mapReceived(_ next: OSDMap, _ increment: OSDMap.Increment? = nil) {
        guard !hasStopped else { return }
        precondition(
            map.map { Self.keepsPlacement(next, $0) } ?? true, "epoch \(next.epoch) after \(map?.epoch ?? .none)")
        let before = map
        if let before {
            forgetLostWitnesses(before, next, increment)
            trackProcesses(before, next, increment)
            removePGsOfDeletedPools(before, next)
            if let increment { recordLostEpoch(increment, after: before) }
            for pool in next.poolsInOrder {
                guard let old = before.pools[pool.id] else { continue }
                if old.groupCount < pool.groupCount { splitPGs(old, into: pool, at: next.epoch) }
                if old.groupCount > pool.groupCount { mergePGs(old, into: pool, at: next.epoch) }
            }
        } else {
            stored = Set(readOrStop { () throws(StoreError) in try environment.store.groups() } ?? [])
        }
        map = next
        epoch = next.epoch
        rights.mapChanged()
        newEpochs += 1
        let wasUp = isUpInMap
        isUpInMap = next.osds[id].map { $0.isUp && $0.incarnation == incarnation } ?? false
        if isUpInMap != wasUp { handleUpStateChange() }
        let lifted = flags.subtracting(next.flags)
        applyMapFlags(next)
        blocklist = next.blocklist
        fence.apply(next)
        hasBlocklist = !blocklist.isEmpty || !fence.isEmpty
        if let before, increment?.mayMoveGroups(after: before) == false {
            advanceWithoutMoves(next)
        } else {
            advanceMovedPGs(next, after: before, increment)
        }
        if isServing, let reason = reasonToStop { return stop(because: reason) }
        if !isServing, isUpInMap { beginService() }
        // Record the epoch, because an epoch that moves no PG leaves no other trace on disk. While the OSD is catching
        // up, the disk may already record a newer epoch.
        if isServing {
            environment.store.remember(epoch, checksum: KnownEpoch(next).checksum, level: next.flags.level)
        }
        sendUpThruRequest()
        updateSessions(next)
        // The map may prove that the holder of a lease has ended.
        if increment?.osds.values.contains(where: \.isKnownDead) == true { for pg in hosted.all { pg.leaseTick() } }
        if !lifted.isEmpty { for pg in hosted.all { pg.recoveryMayResume() } }
        deliverEarlyMessages()
    }

    /// Why this incarnation, which has been up, can never be marked up again; nil if it can.
    private var reasonToStop: String? {
        guard let record = map?.osds[id], record.uuid == uuid else { return "\(id) was removed from the map" }
        guard record.isUp, record.incarnation != incarnation else { return nil }
        return "another process has come up as \(id) with the disk \(uuid): one of the two is a copy, keep one"
    }

    private func beginService() {
        isServing = true
        environment.logNotice("\(id) is up in epoch \(map?.epoch ?? .none)")
        // Usually empty.
        let damaged = environment.store.damagedObjects.map(\.object)
        if !damaged.isEmpty {
            environment.warn(
                "\(id): the store cannot vouch for all data of \(damaged.count) objects, which count as missing")
        }
        for pg in hosted.all { pg.begin(damaged: damaged) }
        environment.store.clearDamagedObjects()
    }

    // MARK: PGs that do not move

    /// Handles an epoch that moves no PG. PGs that have not started skip it: they get all changes with the epoch that
    /// marks this OSD up. So years of snapshot history do not delay startup.
    private func advanceWithoutMoves(_ next: OSDMap) {
        guard isServing else { return }
        for id in hosted.ids.sorted() { advanceUnmovedPG(id, next) }
    }

    private func advanceUnmovedPG(_ id: PGID, _ next: OSDMap) {
        guard let pg = hosted[id] else { return }
        let upThru = next.upThru(of: pg.intervals.current.primary)
        pg.advance(snapshots: next.pools[id.pool]?.snapshots, upThru: upThru)
    }

    // MARK: PGs that move

    private func advanceMovedPGs(_ next: OSDMap, after before: OSDMap?, _ increment: OSDMap.Increment?) {
        let moves = placements.moves(from: before, to: next, by: increment)
        var buffer = OSDMap.PlacementBuffer()
        for pool in next.poolsInOrder where moves.pools.contains(pool.id) {
            for id in pool.groups { advancePG(id, pool, next, after: before, &buffer) }
        }
        for id in moves.groups.union(hosted.ids).sorted() where !moves.pools.contains(id.pool) {
            guard moves.groups.contains(id), let pool = next.pools[id.pool] else {
                advanceUnmovedPG(id, next)
                continue
            }
            advancePG(id, pool, next, after: before, &buffer)
        }
    }

    /// Advances a PG, perhaps a new one, to an epoch that may have moved it.
    private func advancePG(
        _ id: PGID, _ pool: Pool, _ next: OSDMap, after before: OSDMap?, _ buffer: inout OSDMap.PlacementBuffer
    ) {
        placements.place(id, in: pool, of: next, into: &buffer)
        let placement = buffer.placement
        if pool.erasure != nil { checkForStrayShards(placement.up, of: id) }
        if let pg = hosted[id] {
            let upThru = next.upThru(of: placement.primary)
            pg.advance(to: next.epoch, pool: pool, placement: placement, upThru: upThru)
            // Start a PG that a split or merge has just created.
            if isServing, !pg.hasStarted { pg.begin() }
            return
        }
        unhosted.advanceHistory(id, pool, placement, next, after: before)
        let isHere = isUpInMap && (placement.up.contains(self.id) || placement.acting.contains(self.id))
        guard isHere || stored.contains(id) else { return }
        let pg = startHostingPG(id, pool)
        if isServing { pg.begin() }
    }

    // MARK: Adding and removing PGs

    /// Starts hosting a PG for which only the intervals were tracked so far.
    @discardableResult
    private func startHostingPG(_ id: PGID, _ pool: Pool) -> PG {
        guard var intervals = unhosted[id] else { preconditionFailure("group \(id) is in no map") }
        if let map { intervals.extend(upThru: map.upThru(of: intervals.current.primary)) }
        let pg = PG(id: id, slot: hosted.nextSlot, pool: pool, intervals: intervals, host: self)
        hosted.append(pg)
        return pg
    }

    /// Hosts a PG that is mapped to other OSDs, in order to answer a peering query.
    func hostForQuery(_ id: PGID, in interval: Epoch) -> PG? {
        guard let pool = map?.pools[id.pool], unhosted[id]?.current.first == interval else { return nil }
        let pg = startHostingPG(id, pool)
        pg.begin()
        return pg
    }

    /// Stops hosting strays that have no data here.
    func removeUnneededPGs() {
        for pg in hosted.removeUnneeded() {
            unhosted[pg.id] = pg.intervals
            stored.remove(pg.id)
        }
    }

    /// Notes the processes that this epoch marks down or replaces.
    private func trackProcesses(_ before: OSDMap, _ next: OSDMap, _ increment: OSDMap.Increment?) {
        for osd in increment?.changedOSDs ?? before.osds.keys {
            guard let old = before.osds[osd], let new = next.osds[osd], old.isUp != new.isUp else { continue }
            heartbeats.recordChange(of: osd, from: old, to: new)
            prober.handleUpStateChange(of: osd)
            if osd == id, new.incarnation == incarnation, old.incarnation != incarnation {
                heartbeats.followsProcessOnSameKernel = old.isSucceeded(by: incarnation, at: endpoint)
            }
        }
    }

    /// An OSD that this epoch marks lost, or restored from an older copy, no longer counts as a witness of past
    /// intervals.
    private func forgetLostWitnesses(_ before: OSDMap, _ next: OSDMap, _ increment: OSDMap.Increment?) {
        for osd in increment?.changedOSDs ?? before.osds.keys {
            guard let record = before.osds[osd] else { continue }
            if let after = next.osds[osd], after.setBackAt != record.setBackAt {
                for pg in hosted.all { pg.markRolledBack(osd) }
                unhosted.markRolledBack(osd)
            }
            guard next.osds[osd]?.uuid != record.uuid || next.osds[osd]?.lostAt != record.lostAt else { continue }
            for pg in hosted.all { pg.forgetWitness(osd) }
            unhosted.forgetLostOSD(osd)
            // Every startup processes all relevant epochs again, and gets the same result.
            guard next.osds[osd]?.uuid != record.uuid else { continue }
            let wereDead = removed[osd]?.isDead ?? true
            removed[osd] = RemovedOSD(isDead: wereDead && record.isKnownDead, last: before.epoch)
        }
    }

    /// Removes the local data of the PGs whose pools this epoch deletes. If the OSD was down or did not finish, it
    /// processes this epoch again while catching up.
    private func removePGsOfDeletedPools(_ before: OSDMap, _ next: OSDMap) {
        for pool in before.poolsInOrder where next.pools[pool.id] == nil {
            for id in hosted.ids.filter({ $0.pool == pool.id }).sorted() {
                hosted.markRemovedFromMap(id)?.poolDeleted()
            }
            unhosted.removePGs(pool.id, from: 0)
            if pool.erasure != nil { shards.deletedPools.append(pool.id) }
        }
    }

    /// Splits PGs when `pg_num` grows. Each child takes its part of the parent's local data.
    private func splitPGs(_ old: Pool, into pool: Pool, at epoch: Epoch) {
        var parts: [PGID: [PG]] = [:]
        for seed in old.groupCount..<pool.groupCount {
            let id = PGID(pool: pool.id, seed: seed)
            let whole = old.group(ofHash: seed)
            // The children inherit the parent's past intervals.
            guard let intervals = hosted[whole]?.intervals ?? unhosted[whole] else { continue }
            unhosted.append(id, intervals)
            let isCut = hosted[whole]?.isCut(before: epoch) == true
            guard isCut || stored.contains(id) else { continue }
            let part = startHostingPG(id, pool)
            if isCut { parts[whole, default: []].append(part) }
        }
        for (id, parts) in parts.sorted(by: { $0.key < $1.key }) { hosted[id]?.split(into: parts, pool, at: epoch) }
    }

    /// Merges PGs when `pg_num` shrinks. Each target PG takes over the local data of its source PGs.
    private func mergePGs(_ old: Pool, into pool: Pool, at epoch: Epoch) {
        guard let merge = pool.merge, merge.epoch == epoch else {
            return stop(because: "\(id) has no map that shows how the PGs of pool \(pool.id) are merged")
        }
        var sources: [PGID: [PGID]] = [:]
        for seed in pool.groupCount..<old.groupCount {
            sources[pool.group(ofHash: seed), default: []].append(PGID(pool: pool.id, seed: seed))
        }
        for (taker, sources) in sources.sorted(by: { $0.key < $1.key }) {
            let all = [taker] + sources
            guard all.contains(where: { hosted[$0] != nil }) else { continue }
            for id in all where hosted[id] == nil { startHostingPG(id, old) }
            hosted[taker]?.merge(sources.compactMap { hosted.markRemovedFromMap($0) }, pool, merge)
        }
        unhosted.removePGs(pool.id, from: pool.groupCount)
    }
}
