"""The results as a bar chart in SVG. It has its own background, so it is legible on a page of any colour."""

from collections.abc import Iterator
from html import escape

from . import rows
from .results import KAFKA, OTHER_SEEDLOG, SEEDLOG, SYNCING_KAFKA, Results
from .rows import Row, number
from .tables import warnings

WIDTH = 880
MARGIN = 28
COLUMN_WIDTH = 388
BAR_WIDTH_MAX = 305
BAR_PITCH = 16
ROWS_TOP = 148

COLUMNS = {
    "Records per second: more is better": [*rows.RATES, rows.JAVA_PRODUCER],
    "Time and memory: less is better": [*rows.LATENCIES, rows.JAVA_LATENCY, *rows.OPERATION],
}
COLOURS = {SEEDLOG: "#1a9e6c", OTHER_SEEDLOG: "#d99a2b", KAFKA: "#5470c6", SYNCING_KAFKA: "#a9b6d9"}
LEGENDS = {SEEDLOG: "seedlog, always syncs", KAFKA: "Kafka, does not sync"}
STYLE = """<style>
svg { font: 12px -apple-system, "Segoe UI", Helvetica, Arial, sans-serif }
text { fill: #1f2328 } .note { fill: #59636e } .card { fill: #fff; stroke: #d1d9e0 } .rule { stroke: #d1d9e0 }
.title { font-size: 20px; font-weight: 600 } .heading { font-size: 14px; font-weight: 600 } .label { font-size: 13px }
.end { text-anchor: end } .spread { stroke: #1f2328; opacity: .6 }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc } .note { fill: #9ea7b3 } .card { fill: #0d1117; stroke: #3d444d } .rule { stroke: #3d444d }
  .spread { stroke: #f0f6fc }
}
</style>"""


def text(x: float, y: float, style: str, content: str) -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" class="{style}">{escape(content)}</text>'


def bar(x: float, y: float, width: float, system: str) -> str:
    return f'<rect x="{x}" y="{y}" width="{width:.1f}" height="12" rx="2" fill="{COLOURS[system]}"/>'


def line(left: float, right: float, y: float, style: str) -> str:
    return f'<path d="M{left:.1f} {y}H{right:.1f}" class="{style}"/>'


def group(results: Results, row: Row, systems: list[str], x: int, y: int) -> Iterator[str]:
    """The title of a row, and a bar for each system."""
    yield text(x, y, "label", row.title)
    if SEEDLOG in systems and KAFKA in systems:
        ratio = row.median(results, SEEDLOG) / row.median(results, KAFKA)
        yield text(x + COLUMN_WIDTH, y, "label end", f"{ratio:.2f} × Kafka")

    scale = BAR_WIDTH_MAX / max(max(row.values(results, system)) for system in systems)
    unit = "" if row.value is rows.rate else f" {row.unit}"
    for index, system in enumerate(systems):
        top = y + 8 + index * BAR_PITCH
        median = row.median(results, system)
        ends = [x + value * scale for value in row.values(results, system)]
        yield bar(x, top, median * scale, system)
        yield line(min(ends), max(ends), top + 6, "spread")
        yield text(max(ends) + 6, top + 10, "note", number(median) + unit)


def chart(results: Results) -> str:
    title = f"seedlog beside Apache Kafka {results.versions[KAFKA]}"
    setup = f"Three nodes and the client on {results.machine['cores']} cores and one disk; three replicas, acks=all"
    parts = [text(MARGIN, 40, "title", title), text(MARGIN, 60, "label note", setup)]
    for index, system in enumerate(results.systems()):
        x = MARGIN + index * 185
        parts += [bar(x, 74, 12, system), text(x + 18, 85, "label", LEGENDS.get(system, system))]

    bottom = ROWS_TOP
    for x, (heading, column) in zip((MARGIN, WIDTH - MARGIN - COLUMN_WIDTH), COLUMNS.items(), strict=True):
        parts += [text(x, ROWS_TOP - 30, "heading", heading), line(x, x + COLUMN_WIDTH, ROWS_TOP - 21.5, "rule")]
        y = ROWS_TOP
        for row in column:
            if systems := [system for system in results.systems() if row.values(results, system)]:
                parts += group(results, row, systems, x, y)
                y += 30 + len(systems) * BAR_PITCH
        bottom = max(bottom, y)

    for warning in warnings(results):
        parts.append(text(MARGIN, bottom + 4, "note", warning))
        bottom += BAR_PITCH

    note = "Bars are medians; lines span the rounds. Each group has its own scale."
    parts.append(text(MARGIN, bottom + 4, "note", note))
    parts.append(text(WIDTH - MARGIN, bottom + 4, "note end", f"seedlog {results.versions[SEEDLOG]}, {results.date}"))
    height = bottom + 24
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}">',
        f"<title>{title}</title>",
        STYLE,
        f'<rect x=".5" y=".5" width="{WIDTH - 1}" height="{height - 1}" rx="8" class="card"/>',
    ]
    return "\n".join([*head, *parts, "</svg>\n"])
