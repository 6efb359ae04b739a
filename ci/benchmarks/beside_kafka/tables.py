"""The results as a page in Markdown."""

from collections.abc import Iterator
from dataclasses import replace

from . import rows
from .results import DISK, KAFKA, OTHER_SEEDLOG, SEEDLOG, Figures, Results
from .rows import Row, compiler_percent, number

WARM_COMPILER_PERCENT_MAX = 20

PAGE = """\
# Three nodes beside Apache Kafka

`ci/bench kafka` generates this page from [kafka.json](kafka.json). [Benchmarks](../benchmarks.md) explains the method.

Measured on {date}: {versions}.
{cpu}, {cores} cores, {memory_gib} GiB; Linux {kernel}; {file_system}; load {load_before} before the run.
Rounds: {rounds} of {seconds:g} s each.{warning}

The figures are medians, with the least and the most in brackets. A ratio divides seedlog's median by the other one.

{comparison}

## Server CPU

Microseconds per record, for all three nodes together. The last column shows how much of Kafka's time still went into
its JIT compiler.

{cpu_table}

## Limits of the disk and the client

{disk}

The next table is calculated, in records/s. The disk's limit is its rate above, which three replicas share when they
write. The client's limit follows from its CPU time: it is the rate at which the client alone would fill all cores, or
its busiest thread one core.

{limits}
"""


def page(results: Results) -> str:
    disk_rows = [rows.DISK_WRITE, rows.DISK_READ, rows.DISK_SYNC]
    return PAGE.format(
        date=results.date,
        versions=", ".join(f"{name} {version}" for name, version in results.versions.items()),
        warning="".join(f"\n**{warning}**" for warning in warnings(results)),
        comparison=comparison(results),
        cpu_table=server_cpu(results),
        disk=table(["measured"], [[f"{row.title}, {row.unit}", cell(results, row, DISK)] for row in disk_rows]),
        limits=limits(results),
        **results.machine,
        **results.options,
    )


def warnings(results: Results) -> Iterator[str]:
    if not results.is_complete:
        yield "This run did not finish."
    for row in rows.RATES + rows.LATENCIES:
        percent = replace(row, value=compiler_percent).median(results, KAFKA) or 0
        if percent > WARM_COMPILER_PERCENT_MAX:
            yield f"Kafka was not warm in {row.load}: compiling took {percent:.0f}% of its CPU time."
    for load in ("read-large", "read-small"):
        for system in results.systems():
            share = max(map(rows.share_from_disk, results.rounds(load, system)), default=0)
            if share > rows.WARM_SHARE_FROM_DISK_MAX:
                yield f"In a round of {load}, {share:.0%} of the data of {system} was not in the page cache."


def table(columns: list[str], lines: list[list[str]]) -> str:
    head = [["", *columns], ["---", *["--:"] * len(columns)]]
    return "\n".join(f"| {' | '.join(line)} |" for line in head + lines)


def measured(results: Results, candidates: list[Row]) -> list[Row]:
    return [row for row in candidates if row.values(results, SEEDLOG)]


def cell(results: Results, row: Row, system: str) -> str:
    values = row.values(results, system)
    if not values:
        return "-"
    spread = f" ({number(min(values))}..{number(max(values))})" if len(values) > 1 else ""
    return number(row.median(results, system)) + spread


def ratio(results: Results, row: Row, system: str) -> str:
    theirs = row.median(results, system)
    return f"{row.median(results, SEEDLOG) / theirs:.2f}" if theirs else "-"


def aim(results: Results, row: Row) -> str:
    ours = row.median(results, SEEDLOG)
    theirs = row.median(results, KAFKA)
    if theirs and row.ratio_min:
        return verdict(f">= {row.ratio_min}", ours >= theirs * row.ratio_min)
    if theirs and row.ratio_max:
        return verdict(f"<= {row.ratio_max}", ours <= theirs * row.ratio_max)
    if theirs and row.may_add_a_sync:
        most = theirs + rows.DISK_SYNC.median(results, DISK)
        return verdict(f"<= {number(most)} ms (Kafka plus one sync)", ours <= most)
    return "-"


def verdict(wanted: str, is_met: bool) -> str:
    return f"{wanted}: {'met' if is_met else '**missed**'}"


def comparison(results: Results) -> str:
    systems = results.systems()
    others = [system for system in systems if system in (OTHER_SEEDLOG, KAFKA)]
    all_rows = [*rows.RATES, *rows.LATENCIES, rows.JAVA_PRODUCER, rows.JAVA_LATENCY, rows.IDLE_MEMORY, *rows.OPERATION]
    lines = []
    for row in measured(results, all_rows):
        cells = [cell(results, row, system) for system in systems]
        ratios = [ratio(results, row, system) for system in others]
        lines.append([f"{row.title}, {row.unit}", *cells, *ratios, aim(results, row)])
    return table([*systems, *(f"ratio to {system}" for system in others), "aim"], lines)


def server_cpu(results: Results) -> str:
    def per_record(figures: Figures) -> float:
        return figures["server_cpu_seconds"] / figures["records"] * 1e6

    lines = []
    for row in measured(results, rows.RATES + rows.LATENCIES):
        cells = [cell(results, replace(row, value=per_record), system) for system in results.systems()]
        title = row.title.removesuffix(", p50").removesuffix(", p99")
        lines.append([title, *cells, cell(results, replace(row, value=compiler_percent), KAFKA)])
    return table([*results.systems(), "compiler, %"], lines)


def limits(results: Results) -> str:
    def client_limit(figures: Figures) -> float:
        on_all_cores = figures["client_cpu_seconds"] / results.machine["cores"]
        return figures["records"] / max(on_all_cores, figures["client_thread_seconds"])

    lines = []
    for row in measured(results, rows.RATES):
        clients = [cell(results, replace(row, value=client_limit), system) for system in (SEEDLOG, KAFKA)]
        lines.append([row.title, number(row.median(results, SEEDLOG)), disk_limit(results, row), *clients])
    return table(["seedlog, measured", "disk", "client of seedlog", "client of Kafka"], lines)


def disk_limit(results: Results, row: Row) -> str:
    if row.written_bytes:
        return number(rows.DISK_WRITE.median(results, DISK) * 1e6 / (3 * row.written_bytes))
    if row.load == "read-cold":
        return number(rows.DISK_READ.median(results, DISK) * 1e6 / 1024)
    return "-"
