import Foundation
import Scenarios
import SimulatedLinux
import Wire

/// Gives machines their disks.
struct MachineStarter {
    private struct Admission: Decodable {
        struct Setup: Decodable { var disks: [Disk] }
        struct Disk: Decodable { var subsystem: String }

        var number: Int
        var nvme: Setup?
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
        let (number, stack) = site.addMachine(),
            attachment = spec.holder.map { disk.attach($0, excludesOthers: spec.isBound) }
        guard let driver = driver(for: spec, disk, number: number, stack) else {
            return .failure(Refusal("it gets no attachment"))
        }
        let deadline = site.now + Self.timeoutSeconds * 1_000_000
        while driver.geometry == nil, driver.failure == nil, site.now < deadline { site.events.step() }
        guard driver.geometry != nil else {
            defer { driver.close() }
            return .failure(Refusal(driver.failure ?? "it gets no answer"))
        }
        let machine = Machine(spec, number: number, using: disk, through: driver, site, observer)
        machine.attachment = attachment
        return .success(machine)
    }

    struct Refusal: Error, CustomStringConvertible {
        let description: String

        init(_ description: String) { self.description = description }
    }

    private func driver(for spec: MachineSpec, _ disk: DiskModel, number: Int, _ stack: NetworkStack) -> (
        any DiskDriver
    )? {
        var admission: Admission?
        if let holder = spec.holder {
            let words = ["rbd", "attachment", "add", spec.disk, spec.client == .nvme ? "--nvme=\(holder)" : holder]
            admission = JSONDecoder.read(ask(words + (spec.isBound ? ["--host-id=\(Self.hostID(of: number))"] : [])))
            guard admission != nil else { return nil }
        }
        let options = admission.map { ["attachment=\($0.number)"] } ?? []
        let export = ([spec.disk] + options).joined(separator: "@@")
        let used = spec.gateways(in: site.world).map { gateways[$0] }
        switch spec.client {
        case .nbd:
            return LinuxNBD(
                export, at: used[0].nbdAddress, connections: spec.connections, from: stack, site.events, site.dice)
        case .qemu:
            return QEMUNBD(export, at: used[0].nbdAddress, from: stack, site.events) { [names] in
                let version = names.version
                return { names.version == version && version.isMultiple(of: 2) && names[spec.disk] === disk }
            }
        case .device:
            return MappedDevice(
                spec.disk, number: number, options: options, at: used.map(\.nbdAddress),
                timeoutSeconds: spec.timeoutSeconds, from: stack, site)
        case .nvme:
            guard let subsystem = admission?.nvme?.disks.first?.subsystem else { return nil }
            return LinuxNVMe(
                subsystem, as: MachineSpec.hostNQN(spec.nqn), id: Self.hostID(of: number), at: used.map(\.nvmeAddress),
                from: stack, site.events)
        }
    }

    private static func hostID(of machine: Int) -> UniqueID { UniqueID(high: 1, low: UInt64(machine)) }

    func layout(of spec: String) -> DiskLayout? {
        DiskLayout(json: ask(["rbd", "info", spec]), pool: spec.prefix { $0 != "/" }, in: site.cluster.newestMap)
    }

    private func ask(_ words: [String]) -> String {
        workstation.run(words + ["--format=json"], timeoutMilliseconds: Int(Self.timeoutSeconds) * 1000).output
    }
}
