import ClusterMap
import ErasureCode

/// Owns the parts of an `ErasureBackend`, and lets them call each other. Each part keeps its state private.
///
/// The parts live as long as their PG, so their completions can capture them unowned.
final class ErasureParts<Host: PGHost> {
    let scheme: ErasureScheme
    let code: ErasureCode
    private(set) var client: ShardClient<Host>!
    private(set) var reader: ShardReader<Host>!
    private(set) var writer: ErasureWriter<Host>!
    private(set) var bases: BaseStore<Host>!
    private(set) var folds: FoldScheduler<Host>!
    private(set) var scanner: ShardScanner<Host>!
    private(set) var rebuilder: ShardRebuilder<Host>!
    private(set) var baseSalvager: BaseSalvager<Host>!

    init(_ pg: PGServices<Host>, scheme: ErasureScheme) {
        self.scheme = scheme
        code = ErasureCode(dataShards: scheme.dataShards, parityShards: scheme.parityShards)
        client = ShardClient(pg, parts: self)
        reader = ShardReader(pg, parts: self)
        writer = ErasureWriter(pg, parts: self)
        bases = BaseStore(pg, parts: self)
        folds = FoldScheduler(pg, parts: self)
        scanner = ShardScanner(pg, parts: self)
        rebuilder = ShardRebuilder(pg, parts: self)
        baseSalvager = BaseSalvager(pg, parts: self)
    }
}
