import CRUSH
import ClusterMap
import Wire

extension OSDMap {
    /// True for an erasure-coded pool whose failure domain is the OSD or the disk.
    func allowsShardsOnSameHost(_ pool: Pool) -> Bool {
        guard pool.erasure != nil, let domain = crush.rule(RuleID(pool.rule)).flatMap(crush.shardDomain) else {
            return false
        }
        return domain == .osd || domain == crush.diskType
    }

    /// How many shards a pool that gets this rule has in each failure domain; 1 below level 11.
    package func shardsPerDomain(under rule: RuleID) -> Int {
        supports(.shardsPerDomain) ? crush.rule(rule)?.shardsPerDomain ?? 1 : 1
    }
}

extension CRUSHMap {
    /// The failure domain of a rule for erasure-coded pools; nil if the rule chooses in several steps.
    package func shardDomain(of rule: Rule) -> TypeID? {
        let choices = rule.positionalChoices
        return choices.count == 1 ? choices[0].type : nil
    }
}

extension Rule {
    /// How many shards of a PG each failure domain gets from a rule that chooses in two steps; 1 for other rules.
    fileprivate var shardsPerDomain: Int {
        let choices = positionalChoices
        let isNested = choices.count == 2 && choices[0].count != 1 && steps.count { $0 == .emit } == 1
        return isNested ? max(1, Int(choices[1].count)) : 1
    }

    fileprivate var positionalChoices: [(count: Int32, type: TypeID)] {
        steps.compactMap { step in
            switch step {
            case .chooseIndep(let count, let type), .chooseLeafIndep(let count, let type): (count, type)
            default: nil
            }
        }
    }
}
