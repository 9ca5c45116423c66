import Testing

/// `Images` is the face of the library RBD. The types that do its work get an `ImageStore`, and do not call back.
@Suite struct FacadeTests {
    private let files: [SourceTree.File]

    init() throws { files = try SourceTree.shared.get().files(in: "Sources/Block") }

    private func storesValue(of type: String, _ line: Substring) -> Bool {
        line.contains(type)
            && line.wholeMatch(of: #/    (?:[\w()]+ )*(?:let|var) \w+: \[?(\w+)[\]?]*( = .*)?/#)?.1 == type[...]
    }

    @Test func onlyStoredPropertiesCount() {
        #expect(storesValue(of: "Images", "    private var remote: Images?"))
        #expect(!storesValue(of: "Images", "    var images: Images { Images(store) }"))
    }

    @Test func noTypeHoldsAnImages() {
        for file in files {
            #expect(
                !file.lines.contains { storesValue(of: "Images", $0) }, "\(file.path): hold an `ImageStore` instead")
        }
    }

    @Test func componentsMakeNoImages() {
        let components = files.filter { $0.lines.contains { storesValue(of: "ImageStore", $0) } }
        let callers = components.filter { file in
            file.lines.contains { $0.contains("Images(") && $0.contains(#/\bImages\(/#) }
        }
        // `ImageMover` passes one to the callback of a program.
        #expect(
            callers.compactMap { $0.path.split(separator: "/").last }.sorted() == ["ImageMover.swift", "Images.swift"])
    }
}
