/// The events that a controller has to report, and the host's one Asynchronous Event Request.
///
/// A host can send its next request only when it has received an event. So that request confirms that the host still used
/// the controller after the event. Unlike in the specification, an unread log does not mask later events: a confirmation must
/// not depend on it.
struct AsyncEvents {
    /// The raw value is the event's bit in the host's configuration.
    enum Event: UInt32 {
        case namespaceChanged = 0x100
        case pathChanged = 0x800
        case discoveryChanged = 0x8000_0000

        /// The log page, the kind of notice, and the type "notice".
        var result: UInt64 {
            switch self {
            case .namespaceChanged: 0x04_00_02
            case .pathChanged: 0x0c_03_02
            case .discoveryChanged: 0x70_f0_02
            }
        }
    }

    static func supported(isDiscovery: Bool) -> UInt32 {
        isDiscovery ? Event.discoveryChanged.rawValue : Event.namespaceChanged.rawValue | Event.pathChanged.rawValue
    }

    /// The events that the host wants. Others wait until it does.
    var enabled: UInt32 = 0
    private var pending: UInt32 = 0
    /// The host's request. It waits only while no event is due.
    private var requestSlot: Int?
    private var confirmation: (isSent: Bool, confirmed: () -> Void)?

    private var due: UInt32 { pending & enabled | (confirmation == nil ? 0 : Event.pathChanged.rawValue) }

    func checkInvariants() { assert(requestSlot == nil || due == 0, "an event is not sent to a host that asks") }

    mutating func raise(_ event: Event) { pending |= event.rawValue }

    mutating func requestConfirmation(_ confirmed: @escaping () -> Void) { confirmation = (false, confirmed) }

    /// Returns what has waited for this request as a confirmation.
    mutating func addRequest(slot: Int) throws(Status) -> (() -> Void)? {
        guard requestSlot == nil else { throw .tooManyEventRequests }
        requestSlot = slot
        return confirmation?.isSent == true ? confirmation.take()?.confirmed : nil
    }

    /// The completion that must be sent now.
    mutating func next() -> (slot: Int, result: UInt64)? {
        let byUrgency: [Event] = [.pathChanged, .namespaceChanged, .discoveryChanged]
        guard let event = byUrgency.first(where: { due & $0.rawValue != 0 }), let slot = requestSlot.take() else {
            return nil
        }
        pending &= ~event.rawValue
        confirmation?.isSent = true
        return (slot, event.result)
    }
}
