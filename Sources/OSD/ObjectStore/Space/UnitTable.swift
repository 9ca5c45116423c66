/// A dictionary whose keys are the numbers of units.
///
/// Adjacent units share a page, which exists only while it has a value. So the table stores no keys, shrinks with its
/// contents, and never stops the event loop to rehash them.
struct UnitTable<Value> {
    private static var unitsPerPage: Int { 64 }
    /// What an array and `malloc` add to a page.
    private static var pageHeaderBytes: Int { 48 }

    private var pages: [[Value?]] = []
    private var usedPages = 0
    private(set) var count = 0

    var memoryBytes: Int {
        usedPages * (Self.unitsPerPage * MemoryLayout<Value?>.stride + Self.pageHeaderBytes) + pages.memoryBytes
    }

    subscript(unit: UInt32) -> Value? {
        get {
            let (page, slot) = Int(unit).quotientAndRemainder(dividingBy: Self.unitsPerPage)
            return page < pages.count && !pages[page].isEmpty ? pages[page][slot] : nil
        }
        set {
            let (page, slot) = Int(unit).quotientAndRemainder(dividingBy: Self.unitsPerPage)
            if page >= pages.count { pages += repeatElement([], count: page + 1 - pages.count) }
            if pages[page].isEmpty {
                pages[page] = Array(repeating: nil, count: Self.unitsPerPage)
                usedPages += 1
            }
            count += (newValue == nil ? 0 : 1) - (pages[page][slot] == nil ? 0 : 1)
            pages[page][slot] = newValue
            guard newValue == nil, pages[page].allSatisfy({ $0 == nil }) else { return }
            pages[page] = []
            usedPages -= 1
        }
    }
}

extension Array {
    var memoryBytes: Int { capacity * MemoryLayout<Element>.stride }
}
