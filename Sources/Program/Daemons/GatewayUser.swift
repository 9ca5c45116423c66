import Glibc
import NBD
import RADOS
import RBD

extension ImageUser {
    /// The image user that acts for the clients on the host of an NBD server.
    static func gateway(at addresses: [ListenAddress], isShared: Bool, isExclusive: Bool = false) -> ImageUser {
        let identity = Seat.gateway(host: HostName.current, boot: boot, addresses: addresses.map(\.description))
        var user = ImageUser(rule: isShared ? .shared : .alone, seat: identity)
        user.yields = isExclusive
        return user
    }

    /// A text that changes with each boot of the machine.
    private static var boot: String {
        let file = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return "" }
        defer { close(file) }
        var text = [UInt8](repeating: 0, count: 8)
        return read(file, &text, text.count) == text.count ? String(decoding: text, as: UTF8.self) : ""
    }
}
