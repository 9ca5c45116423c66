import RBD
import Viewers
import Wire

extension Loss {
    package static func ofPurging(_ place: PoolSpec, for viewer: Viewer) async throws -> [String] {
        let images = try await viewer.images(in: place)
        let reading = try await viewer.read("the trash of '\(place)'") { try await images.trash().map(\.entry.name) }
            .requireAccessible()
        let names = reading.value ?? [], shown = names.prefix(5)
        let more = names.count > shown.count ? " and \(names.count - shown.count) more" : ""
        return [
            "Each purge removes the expired images in the trash of \(place). They cannot be restored.",
            reading.unknown.map { "What it holds now is unknown: \($0)." }
                ?? "It now holds \(names.isEmpty ? "nothing" : shown.map(\.text).joined(separator: ", ") + more).",
        ]
    }
}
