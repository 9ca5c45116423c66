import Protocol
import Wire

/// Passes an `ImageActor` to a callback of a program that uses the library.
///
/// The callbacks of the public `Images.create` and `ImageMover.init` have no actor parameter, and may open the image
/// through any handle. So the actor is stored in a task-local value. Nacre's own code uses `ImageStore.acting(as:)`
/// instead.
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
