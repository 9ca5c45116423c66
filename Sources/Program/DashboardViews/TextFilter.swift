import Glibc

/// Selects the texts that contain a search term, ignoring case.
struct TextFilter {
    private let term: String

    init(_ term: String) { self.term = term.lowercased() }

    /// With `strstr`, because `String.contains` is too slow for the names of all images.
    func matches(_ text: String) -> Bool { term.isEmpty || strstr(text.lowercased(), term) != nil }
}
