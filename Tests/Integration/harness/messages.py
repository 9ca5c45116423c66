"""The texts in the program's sources."""

import re
from typing import NamedTuple

from .workspace import TOP

# Stands for an interpolation.
VALUE = "…"
# The texts in these calls are help, and no messages.
HELP = {"Argument", "ArgumentHelp", "CommandConfiguration", "CommandEntry", "Flag", "Option"}
CODE = re.compile(r'//.*|/\*(?s:.*?)\*/|(?P<hashes>#*)(?P<quote>"""|")|(?:\b(?P<callee>[A-Z]\w*))?\(|\)')
QUOTATION = re.compile(
    r"""`([^`]+)`
    | (?<!\w)'([a-z][a-z-]*\ [^']+)'(?!\w)
    | (?:^\ +|see\ )(nacre\ [^,\n]+)""",
    re.MULTILINE | re.VERBOSE,
)


class Text(NamedTuple):
    place: str
    words: str
    is_help: bool


class SwiftFile:
    """`texts` has its string literals. Those with only `+` between them are one text."""

    def __init__(self, name, source):
        self.name, self.source, self.position, self.texts = name, source, 0, []
        self._read_code(is_help=False)

    def _next(self, pattern):
        if found := pattern.search(self.source, self.position):
            self.position = found.end()
        return found

    def _read_code(self, is_help):
        """Reads up to the closing parenthesis."""
        last, end = None, 0
        while (token := self._next(CODE)) and token[0] != ")":
            if token["quote"]:
                words = self._read_literal(token["hashes"], token["quote"], is_help)
                if last is not None and self.source[end : token.start()].strip() == "+":
                    self.texts[last] = self.texts[last]._replace(words=self.texts[last].words + words)
                else:
                    last, line = len(self.texts), self.source.count("\n", 0, token.start()) + 1
                    self.texts.append(Text(f"{self.name}:{line}", words, is_help))
                end = self.position
            elif not token[0].startswith("/"):
                self._read_code(is_help or token["callee"] in HELP)

    def _read_literal(self, hashes, quote, is_help):
        pattern, words = re.compile(rf"(.*?)(?:{quote}{hashes}|\\{hashes}(\n *|.))", re.DOTALL), ""
        while True:
            plain, escaped = self._next(pattern).groups()
            words += plain
            if escaped is None:
                return words
            if escaped == "(":
                self._read_code(is_help)
            words += {"(": VALUE, "n": "\n"}.get(escaped, escaped.strip())


def source_texts():
    for path in sorted((TOP / "Sources").rglob("*.swift")):
        yield from SwiftFile(path.relative_to(TOP), path.read_text()).texts


def quotations(text):
    """The parts of a text that may be commands."""
    return [" ".join(found[found.lastindex].split()) for found in QUOTATION.finditer(text)]
