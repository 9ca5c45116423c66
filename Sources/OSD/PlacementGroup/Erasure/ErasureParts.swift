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

    init(_ context: PGContext<Host>, scheme: ErasureScheme) {
        self.scheme = scheme
        code = ErasureCode(dataShards: scheme.dataShards, parityShards: scheme.parityShards)
        client = ShardClient(context, parts: self)
        reader = ShardReader(context, parts: self)
        writer = ErasureWriter(context, parts: self)
        bases = BaseStore(context, parts: self)
        folds = FoldScheduler(context, parts: self)
        scanner = ShardScanner(context, parts: self)
        rebuilder = ShardRebuilder(context, parts: self)
        baseSalvager = BaseSalvager(context, parts: self)
    }
}

/// A part of an `ErasureBackend`.
class ErasurePart<Host: PGHost>: PGComponent<Host> {
    unowned(unsafe) let parts: ErasureParts<Host>

    init(_ context: PGContext<Host>, parts: ErasureParts<Host>) {
        self.parts = parts
        super.init(context)
    }
}
