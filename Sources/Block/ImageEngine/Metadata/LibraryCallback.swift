import Protocol
import Wire

/// Lends an actor to a closure of a program that uses the library.
///
/// The closures of the public `Images.create` and `ImageMover.init` have no parameter for an actor, and may open the
/// image through any handle. So their task carries the actor. Nacre's own code uses `Images.acting(as:)` instead.
package enum LibraryCallback {
    @TaskLocal static var actor = ImageActor.user

    package static func run<Result>(
        as actor: ImageActor, _ body: () async throws(RBDError) -> Result
    ) async throws(RBDError) -> Result {
        do { return try await $actor.withValue(actor) { try await body() } } catch {
            throw error as? RBDError ?? RBDError(errno: Errno.inputOutput, "\(error)")
        }
    }
}
