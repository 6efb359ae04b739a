"""Copies the pages of docs/SUMMARY.md, and the files that they link to, into a source directory for mdBook.

The links of a page are written for the repository, and some of them leave docs/. The book gets a copy of each such
file. A link to a directory becomes text. The results of the benchmarks are folded under the entry "Benchmarks".
"""

import os
import re
import shutil
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
SUMMARY = DOCS / "SUMMARY.md"
LINK = re.compile(r"\[(?P<text>[^\[\]]*)\]\((?!\w+:)(?P<file>[^)#\s]+)(?P<fragment>#[^)\s]*)?\)")
CODE_OR_LINK = re.compile(rf"```.*?```|`[^`]*`|{LINK.pattern}", re.DOTALL)
RESULTS = sorted(DOCS.glob("benchmarks/*.md"))
PAGES = {SUMMARY, *RESULTS} | {(DOCS / link["file"]).resolve() for link in LINK.finditer(SUMMARY.read_text("utf-8"))}
SHOWN_BY_BROWSERS = {".png", ".svg", ".json", ".txt"}


def place_of(file, sources):
    """Where the book has this file of the repository. Creates its directory."""
    if file.is_relative_to(DOCS):
        place = sources / file.relative_to(DOCS)
    else:
        place = sources / "repository" / file.relative_to(ROOT)
    place.parent.mkdir(parents=True, exist_ok=True)

    if file in PAGES:
        # mdBook renames these pages too, but not the links to them.
        return place.with_name("index.md") if file.name == "README.md" else place
    if file.suffix in SHOWN_BY_BROWSERS:
        return place
    # mdBook would rewrite a link that contains `.md`.
    return place.with_name(file.name.removesuffix(".md") + ".txt")


def copy_page(page, sources):
    place = place_of(page, sources)

    def adapt(link):
        if not link["file"]:
            return link[0]
        target = (page.parent / link["file"]).resolve()
        if not target.exists():
            sys.exit(f"ci/docs: {page.relative_to(ROOT)}: there is no {link['file']}")
        if target.is_dir():
            path = str(target.relative_to(ROOT))
            return f"`{path}`" if path in link["text"] else f"{link['text']} (`{path}` in the source code)"

        copy = place_of(target, sources)
        address = os.path.relpath(copy, place.parent)
        if target in PAGES:
            address += link["fragment"] or ""
        else:
            shutil.copyfile(target, copy)
        return f"[{link['text']}]({address})"

    place.write_text(CODE_OR_LINK.sub(adapt, page.read_text("utf-8")), "utf-8")


def list_results(summary: Path) -> None:
    entry = "- [Benchmarks](benchmarks.md)\n"
    titles = {page: page.read_text("utf-8").splitlines()[0].removeprefix("# ") for page in RESULTS}
    results = "".join(f"  - [{title}]({page.relative_to(DOCS)})\n" for page, title in titles.items())
    summary.write_text(summary.read_text("utf-8").replace(entry, entry + results), "utf-8")


def main(sources):
    unlisted = sorted(str(page.relative_to(DOCS)) for page in DOCS.rglob("*.md") if page not in PAGES)
    if unlisted:
        sys.exit(f"ci/docs: docs/SUMMARY.md does not list {', '.join(unlisted)}")
    for page in [SUMMARY, *sorted(PAGES - {SUMMARY})]:
        copy_page(page, sources)
    list_results(sources / SUMMARY.name)


main(Path(sys.argv[1]))
