import Tasks

/// Reading and writing the pages of tables.
extension Chain {
    /// The entries of a table, in order. Each page that `isWanted` selects is replaced by its entries. With
    /// `skip`, a damaged page is passed to it and left out.
    func expand(
        _ manifest: Manifest, skip: ((PageEntry, BackupError) -> Void)? = nil, where isWanted: (PageEntry) -> Bool
    ) async throws -> [TableEntry] {
        let layout = TableLayout(manifest.head)
        var entries = manifest.entries
        for level in (0..<layout.depth).reversed() {
            let wanted = entries.compactMap(\.page).filter { $0.level == level + 1 && isWanted($0) }
            var contents: [PageEntry: [TableEntry]] = [:]
            try await wanted.pipeline(width: target.environment.width) { page in
                try await BackupError.catchingDamage { try await read(page, layout) }
            } take: { page, result in
                if let skip, case .failure(let error) = result {
                    skip(page, error)
                    contents[page] = []
                } else {
                    contents[page] = try result.get()
                }
            }
            entries = entries.flatMap { entry in entry.page.flatMap { contents[$0] } ?? [entry] }
        }
        return entries
    }

    /// The reverse of `expand`: stores the entries in pages, and returns the highest level. A page of `former` is used
    /// again if it has the same entries.
    func writePages(
        _ entries: [TableEntry], _ layout: TableLayout, by attempt: Attempt, former: [PageEntry], sent: (Int) -> Void
    ) async throws -> [TableEntry] {
        guard let fanOut = layout.fanOut else { return entries }
        let known = Dictionary(uniqueKeysWithValues: former.map { ($0.storedIndex, $0) })
        var entries = entries
        for level in 0..<layout.depth {
            var (rest, groups) = (entries[...], [ArraySlice<TableEntry>]())
            while let first = rest.first {
                let siblings = rest.prefix { $0.level == level && $0.index / fanOut == first.index / fanOut }
                groups.append(first.level == level ? siblings : rest.prefix(1))
                rest = rest.dropFirst(groups[groups.count - 1].count)
            }
            entries = []
            try await groups.pipeline(width: target.environment.width) { group -> (TableEntry, Int) in
                let first = group[group.startIndex]
                guard first.level == level else { return (first, 0) }
                let bytes = layout.encode(group)
                let page = PageEntry(
                    level: level + 1, index: first.index / fanOut, attempt: attempt, digest: target.codec.digest(bytes),
                    blocks: group.blockCount, oldest: group.reduce(first.oldest) { min($0, $1.oldest) })
                if let same = known[page.storedIndex], same.digest == page.digest { return (.page(same), 0) }
                return (.page(page), try await write(bytes, as: page.name))
            } take: { _, written in
                entries.append(written.0)
                sent(written.1)
            }
        }
        return entries
    }

    /// Whether a page of this backup is damaged. Skips the pages that it shares with the backup number `earlier`. False
    /// if its manifest cannot be read.
    func hasDamagedPage(_ attempt: Attempt, after earlier: UInt64 = 0) async throws -> Bool {
        guard let manifest = try? await readManifest(attempt) else { return false }
        var isDamaged = false
        _ = try await expand(manifest, skip: { _, _ in isDamaged = true }, where: { $0.attempt.number > earlier })
        return isDamaged
    }

    /// Ends the chain if a page of its newest backup is damaged. Later backups would otherwise inherit the page.
    func endIfPagesAreDamaged() async throws {
        let highest = try await readHighestCommitNumber()
        guard let commit = try? await readCommit(highest), !commit.isEnd, try await hasDamagedPage(commit.attempt)
        else { return }
        let attempt = Attempt(number: highest + 1, id: target.environment.random())
        _ = try await tryCommit(Commit(attempt: attempt, isEnd: true))
    }
}
