import RBD

extension OwnershipEvent {
    /// One line for the gateway's log: what has happened to an export, and what to do.
    func line(about spec: ImageSpec) -> String {
        switch self {
        case .taken(let owner): "\(spec) was taken over from \(ImageSpec.shown(owner.name))"
        case .lost(let owner?):
            "\(spec) was taken over by \(ImageSpec.shown(owner.name)): what clients here write to it fails until they have left it and "
                + "connect anew"
        case .lost(nil):
            "\(spec) was taken from its clients here by 'rbd lock rm': what they write fails until they connect anew"
        case .refused(let owner):
            "\(spec) belongs to \(ImageSpec.shown(owner.name)), who took it from a client here: nothing is written to it from here "
                + "before it is closed there, or taken away with 'nacre rbd lock rm'"
        case .shutOut:
            "\(spec) was shut out, since this gateway was silent for long and the image was changed meanwhile: everything on it "
                + "fails here until the gateway is started again"
        case .barred(let why):
            "\(spec) was moved to where this gateway may not go, and is no export here any more: \(why). Give its key the rights, then "
                + "have clients connect anew"
        }
    }
}
