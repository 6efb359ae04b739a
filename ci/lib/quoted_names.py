"""Checks that the paths and identifiers which the pages quote in backticks still exist in the repository."""

import re
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

# A changelog also names what has been removed.
UNCHECKED_PAGES = {"CHANGELOG.md"}
# These pages are generated from the code, and spell out the names that it composes.
GENERATED_PAGES = {"docs/reference/commands.md", "docs/reference/metrics.md"}
# The names of other products, placeholders, and composed names that no generated page has.
ACCEPTED = re.compile(
    r"AWS_SESSION_TOKEN|KAFKA_HEAP_OPTS|kafka_consumergroup_lag|ActiveControllerCount|OfflinePartitionsCount"
    r"|UnderReplicatedPartitions|LeaderElectionRateAndTimeMs|.*/VERSION\..*|seedlog_mirror_\w+|largest_group_bytes"
)
CODE_BLOCK = re.compile(r"^ *```.*?^ *```", re.DOTALL | re.MULTILINE)
QUOTE = re.compile(r"`([^`]+)`")
PATH = re.compile(r"(\.ci|ci|crates|deploy|docs|examples|proto|sim|(\w+/)?src)/[\w./-]*|[\w/]+\.(rs|patch|proto)")
# A path of Rust, or a name with several words: `State::decide`, `ReadError`, `start_check_bytes_max`, `NOT_READY`.
IDENTIFIER = re.compile(r"(\w+(::\w+)+|([A-Z][a-z0-9]+){2,}|[A-Za-z]\w*_\w*[A-Za-z0-9])(\(\))?", re.ASCII)
WORD = re.compile(r"\w+")
RUST_COMMENT = re.compile(r"^\s*//.*", re.MULTILINE)
RUST_TYPE = re.compile(r"\b(?:struct|enum|trait|impl(?:<.*?>)?(?: \S+ for)?) ([A-Z]\w*)")
# A function, a field, or the capitalised name of a type, variant or constant.
RUST_MEMBER = re.compile(r"(?:\bfn |^ *(?:pub\S* )?(?=\w+:)|\b(?=[A-Z]))(\w+)", re.MULTILINE)


def path_endings(file: Path) -> Iterator[str]:
    """All ways to name the file or one of its directories. A page may leave out `src`, and the start of a path."""
    for path in (file, *file.parents):
        for parts in (path.parts, tuple(part for part in path.parts if part != "src")):
            yield from ("/".join(parts[start:]) for start in range(len(parts)))


def code_of(file: Path) -> str:
    text = file.read_text("utf-8", errors="ignore")
    return RUST_COMMENT.sub("", text) if file.suffix == ".rs" else text


class Repository:
    def __init__(self, files: list[Path]):
        self.paths = {ending for file in files for ending in path_endings(file)}
        self.words: set[str] = set()
        # The members in the files that define or implement a type.
        self.members_by_type: defaultdict[str, set[str]] = defaultdict(set)
        for file in files:
            if file.suffix == ".md" and str(file) not in GENERATED_PAGES:
                continue
            code = code_of(file)
            self.words.update(WORD.findall(f"{file} {code}"))
            for name in set(RUST_TYPE.findall(code)):
                self.members_by_type[name].update(RUST_MEMBER.findall(code))

    def lacks(self, quote: str) -> bool:
        if PATH.fullmatch(quote):
            return quote.rstrip("/") not in self.paths
        if not IDENTIFIER.fullmatch(quote):
            return False
        segments = WORD.findall(quote)
        return not self.members_by_type.get(segments[0], self.words).issuperset(segments)


def main() -> None:
    tracked = subprocess.check_output(["git", "ls-files", "-z"], text=True).split("\0")
    files = [Path(name) for name in tracked if Path(name).is_file()]
    pages = [file for file in files if file.suffix == ".md" and str(file) not in UNCHECKED_PAGES]
    repository = Repository(files)

    stale = [
        f"ci/steps/links: {page}: `{quote}` is not in the repository"
        for page in pages
        for quote in dict.fromkeys(QUOTE.findall(CODE_BLOCK.sub("", page.read_text("utf-8"))))
        if repository.lacks(quote) and not ACCEPTED.fullmatch(quote)
    ]
    sys.exit("\n".join(stale) or 0)


main()
