import CRUSH
import ClusterMap

extension MonitorCore {
    /// Changes the rule to spread copies over hosts, or over disks until there are enough hosts. The change to hosts
    /// happens only once, so an administrator can change the rule afterwards.
    ///
    /// Also adds CRUSH disk buckets for OSDs that a leader of an earlier release has added without one.
    func prepareWiderFailureDomain(_ draft: inout MapDraft) {
        draft.setCRUSH(draft.map.crush)
        guard let domains = view.widerDomains, !draft.map.flags.contains(.domainIsChosen) else { return }
        var crush = draft.map.crush
        do throws(CRUSHError) {
            if domains.kind == .disk { try crush.completeDisks() }
            guard let type = domains.kind == .disk ? crush.diskType : crush.type(named: "host") else { return }
            try crush.spread(domains.rule, over: type)
        } catch {
            return process.logNotice("copies cannot be spread over \(domains.kind)s: \(error)")
        }
        draft.setCRUSH(crush)
        if domains.kind == .host { draft.set(draft.map.flags.union(.domainIsChosen)) }
        logEvent(
            "there are \(domains.names.count) \(domains.kind)s: copies go to different ones from epoch \(draft.epoch) on",
            &draft)
    }
}
