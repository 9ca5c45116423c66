#!/usr/bin/python3
"""The declarations that programs reach through the libraries RADOS and RBD, from Swift's API digester.

usage: interface.py record BUILD            prints them, one on each line
       interface.py compare BUILD FILE...   prints what programs written for these records would miss

BUILD is a directory such as .build/release. Names of modules are left out, so a declaration may move between them.
"""

import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

Node = dict[str, Any]

# All of these modules is part of the libraries. Of the others, only the types that their declarations name.
EXPORTED = ("RADOS", "RBD", "ImageEngine", "ImageFormat")
BELOW = ("Authentication", "CRUSH", "ClusterMap", "Protocol", "Storage", "Wire")
MODULE_NAME = re.compile(rf"(?<![\w.])(?:{'|'.join(EXPORTED + BELOW)}|Swift|_Concurrency)\.")


@dataclass
class Declaration:
    path: str
    kind: str
    type: str = ""
    # Each is "LABEL: TYPE", followed by " =" if it has a default.
    parameters: list[str] = field(default_factory=list)
    # What programs may rely on, such as "set" or a conformance.
    offers: list[str] = field(default_factory=list)
    # What programs have to do or know, such as "throws", the cases of an enum, or a protocol's requirements.
    demands: list[str] = field(default_factory=list)


def digest(build: Path) -> list[Node]:
    modules = [name for name in EXPORTED + BELOW if (build / "Modules" / f"{name}.swiftmodule").exists()]
    # SwiftPM writes the maps of C modules that have none of their own.
    maps = [
        *build.glob("*.build/module.modulemap"),
        *build.resolve().parents[1].glob("checkouts/*/Sources/*/include/*.modulemap"),
    ]
    with tempfile.NamedTemporaryFile() as output:
        command = ["swift-api-digester", "-dump-sdk", "-abort-on-module-fail", "-I", str(build / "Modules")]
        command += [word for name in modules for word in ("-module", name)]
        command += [word for path in maps for word in ("-Xcc", f"-fmodule-map-file={path}")]
        subprocess.run([*command, "-o", output.name], check=True)
        nodes: list[Node] = json.loads(Path(output.name).read_text())["ABIRoot"]["children"]
    return with_provided_members(nodes)


def type_name(node: Node) -> str:
    return MODULE_NAME.sub("", node["printedName"])


def is_public(node: Node) -> bool:
    is_hidden = node.get("isInternal") or node["name"].startswith("__")
    return node.get("declKind", "Import") != "Import" and not is_hidden


def declarations(node: Node, owner: str = "") -> Iterator[Declaration]:
    path = owner + node["name"]
    found = Declaration(path, "Static" * node.get("static", False) + node["declKind"])
    children = node.get("children", [])
    if node["kind"] == "TypeDecl":
        members = [child for child in children if is_public(child)]
        found.offers = sorted({each["name"] for each in node.get("conformances", [])} - {"SendableMetatype"})
        defaults = {each["printedName"] for each in members if not each.get("protocolReq")}
        found.demands = sorted(
            each["printedName"]
            for each in members
            if each["declKind"] == "EnumElement" or (each.get("protocolReq") and each["printedName"] not in defaults)
        )
        for member in members:
            yield from declarations(member, path + ".")
    elif children:
        found.type = type_name(children[0])
        labels = node["printedName"].partition("(")[2].rstrip(")").split(":")[:-1]
        for label, parameter in zip(labels, children[1:], strict=False):
            found.parameters.append(f"{label}: {type_name(parameter)}" + " =" * parameter.get("hasDefaultArg", False))
        accessors = [each["accessorKind"] for each in node.get("accessors", []) if not each.get("isInternal")]
        found.offers = ["set"] * ("set" in accessors)
        found.demands = ["throws"] * node.get("throwing", False) + ["mutating"] * (
            node.get("funcSelfKind") == "Mutating"
        )
    # Of a type of Swift itself, only the members are ours.
    if not node.get("isExternal"):
        yield found


def with_provided_members(nodes: list[Node]) -> list[Node]:
    """Adds to each type the members that extensions of its protocols provide."""
    provided = {
        node["name"]: [each for each in node.get("children", []) if not each.get("protocolReq")]
        for node in nodes
        if node.get("declKind") == "Protocol"
    }

    def completed(node: Node, owner: str) -> Node:
        if node["kind"] != "TypeDecl" or node["declKind"] == "Protocol":
            return node
        path = owner + node["name"]
        members = [member for each in node.get("conformances", []) for member in provided.get(each["name"], [])]
        members = json.loads(json.dumps(members).replace('"printedName": "Self"', f'"printedName": "{path}"'))
        return node | {"children": [completed(each, path + ".") for each in node.get("children", [])] + members}

    return [completed(node, "") for node in nodes]


def reachable(nodes: list[Node]) -> list[Declaration]:
    public = [node for node in nodes if is_public(node)]

    def is_exported(node: Node) -> bool:
        return any(each.get("moduleName") in EXPORTED for each in [node, *node.get("children", [])])

    found = [each for node in public if is_exported(node) for each in declarations(node)]
    below = {node["name"]: node for node in public if not is_exported(node) and not node.get("isExternal")}
    for declaration in found:
        for name in re.findall(r"(?<![\w.])[A-Z]\w*", " ".join([declaration.type, *declaration.parameters])):
            if name in below:
                found.extend(declarations(below.pop(name)))
    return found


def accepts_calls(new: list[str], old: list[str]) -> bool:
    """True if the new parameters are the old ones, and others with defaults."""
    rest = list(old)
    for parameter in new:
        if rest and parameter in (rest[0], rest[0] + " ="):
            rest.pop(0)
        elif not parameter.endswith(" ="):
            return False
    return not rest


def loss(old: Declaration, candidates: list[Declaration]) -> str:
    """What programs would miss; empty for nothing."""
    reason = "is gone"
    for new in candidates:
        if (new.kind, new.type) != (old.kind, old.type) or not accepts_calls(new.parameters, old.parameters):
            reason = "has another type"
        elif lost := sorted(set(old.offers) - set(new.offers)):
            return f"has lost {', '.join(lost)}"
        elif gained := sorted(set(new.demands) - set(old.demands)):
            return f"has gained {', '.join(gained)}"
        else:
            return ""
    return reason


def compare(present: list[Declaration], record: Path) -> Iterator[str]:
    by_path: dict[str, list[Declaration]] = {}
    for declaration in present:
        by_path.setdefault(declaration.path, []).append(declaration)
    text = record.read_text()
    # A type that was renamed has an alias.
    for alias in present:
        if alias.kind == "TypeAlias" and alias.type in by_path and f'"{alias.path}", "kind": "TypeAlias"' not in text:
            text = re.sub(rf"(?<![\w.]){re.escape(alias.path)}\b", alias.type, text)
    for line in text.splitlines():
        old = Declaration(**json.loads(line))
        if reason := loss(old, by_path.get(old.path, [])):
            labels = "".join(parameter.partition(" ")[0] for parameter in old.parameters)
            yield f"{record.stem} {old.path}{f'({labels})' if labels else ''} {reason}"


def main(arguments: list[str]) -> None:
    match arguments:
        case ["record", build]:
            records = [
                {key: value for key, value in asdict(each).items() if value} for each in reachable(digest(Path(build)))
            ]
            print(*sorted({json.dumps(record) for record in records}), sep="\n")
        case ["compare", build, *records_of_releases]:
            present = [each for node in digest(Path(build)) if is_public(node) for each in declarations(node)]
            for path in records_of_releases:
                for line in compare(present, Path(path)):
                    print(line)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
