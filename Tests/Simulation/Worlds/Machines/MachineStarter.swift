import Foundation
import Scenarios
import SimulatedLinux

/// Gives machines their disks.
struct MachineStarter {
    private struct Admission: Decodable {
        struct Setup: Decodable { var disks: [Disk] }
        struct Disk: Decodable { var subsystem: String }

        var nvme: Setup
    }

    private static let timeoutSeconds: UInt64 = 25

    let site: Site
    let names: DiskNames
    let gateways: [Gateway]
    let workstation: Workstation
    let observer: any RequestObserver

    /// Lets time pass until the machine has its disk. Otherwise it fails with the reason.
    func start(_ spec: MachineSpec) -> Result<Machine, Refusal> {
        guard let disk = names[spec.disk] else { return .failure(Refusal("no disk certainly has its name")) }
        let (number, stack) = site.addMachine()
        guard let driver = driver(for: spec, disk, number: number, stack) else {
            return .failure(Refusal("it gets no attachment"))
        }
        let deadline = site.now + Self.timeoutSeconds * 1_000_000
        while driver.geometry == nil, driver.failure == nil, site.now < deadline { site.events.step() }
        guard driver.geometry != nil else {
            defer { driver.close() }
            return .failure(Refusal(driver.failure ?? "it gets no answer"))
        }
        return .success(Machine(spec, number: number, using: disk, through: driver, site, observer))
    }

    struct Refusal: Error, CustomStringConvertible {
        let description: String

        init(_ description: String) { self.description = description }
    }

    private func driver(for spec: MachineSpec, _ disk: DiskModel, number: Int, _ stack: NetworkStack) -> (
        any DiskDriver
    )? {
        let gateway = gateways[spec.gateway].nbdAddress
        switch spec.client {
        case .nbd:
            return LinuxNBD(spec.disk, at: gateway, connections: spec.connections, from: stack, site.events, site.dice)
        case .qemu:
            return QEMUNBD(spec.disk, at: gateway, from: stack, site.events) { [names] in
                let version = names.version
                return { names.version == version && version.isMultiple(of: 2) && names[spec.disk] === disk }
            }
        case .nvme:
            let nqn = MachineSpec.hostNQN(spec.nqn)
            disk.hasAttachments = true
            guard
                let admission: Admission = JSONDecoder.read(
                    ask(["rbd", "attachment", "add", spec.disk, "--nvme=\(nqn)"])),
                let subsystem = admission.nvme.disks.first?.subsystem
            else { return nil }
            return LinuxNVMe(
                subsystem, as: nqn, id: "machine \(number)", at: gateways.map(\.nvmeAddress), from: stack, site.events)
        }
    }

    func layout(of spec: String) -> DiskLayout? {
        DiskLayout(json: ask(["rbd", "info", spec]), pool: spec.prefix { $0 != "/" }, in: site.cluster.newestMap)
    }

    private func ask(_ words: [String]) -> String {
        workstation.run(words + ["--format=json"], timeoutMilliseconds: Int(Self.timeoutSeconds) * 1000).output
    }
}
