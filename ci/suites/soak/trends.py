"""Whether the samples stay flat, as a verdict and as a chart."""

import math
import statistics

from matplotlib import pyplot

from fixtures import SeedlogCluster
from soak.sampler import RESOURCES


def growing_columns(cluster: SeedlogCluster, rows: list[dict]) -> list[str]:
    """Ignores the samples during faults, and those of the first tenth of the run."""
    calm = [row for row in rows if not row["fault"] and row["seconds"] > rows[-1]["seconds"] / 10]
    growing = []

    # Other programs slow down the disk as well. So latency must grow both in ms and relative to a sync at that time.
    if all([grows(calm, column, factor=2, margin=5) for column in ["latency ms", "latency syncs"]]):
        growing.append("latency")

    for resource in RESOURCES:
        factor = 1.5 if resource == "disk MiB" else 1.25
        columns = [f"{resource} {node.name}" for node in cluster.nodes]
        growing += [column for column in columns if grows(calm, column, factor, margin=8)]
    return growing


def grows(rows: list[dict], column: str, factor: float, margin: float) -> bool:
    """Compares the medians of the first and the last third. Growth up to `factor` plus `margin` is noise."""
    values = [row[column] for row in rows if column in row]
    assert len(values) >= 9, "the run was too short"

    third = len(values) // 3
    first = statistics.median(values[:third])
    last = statistics.median(values[-third:])
    print(f"{column:18}{first:8.1f} -> {last:6.1f}")
    return last > first * factor + margin


def plot(cluster: SeedlogCluster, rows: list[dict]) -> None:
    charts = [["latency ms", "sync ms"]]
    charts += [[f"{resource} {node.name}" for node in cluster.nodes] for resource in RESOURCES]
    minutes = [row["seconds"] / 60 for row in rows]
    faults = [bool(row["fault"]) for row in rows]

    figure, panels = pyplot.subplots(len(charts), sharex=True, figsize=(12, 14), layout="constrained")
    for panel, columns in zip(panels, charts, strict=True):
        for column in columns:
            panel.plot(minutes, [row.get(column, math.nan) for row in rows], label=column, linewidth=0.8)
        panel.fill_between(minutes, 0, 1, faults, step="post", color="0.92", transform=panel.get_xaxis_transform())
        panel.legend(loc="upper left")

    for panel in panels[1:]:
        panel.set_ylim(bottom=0)
    panels[0].set(yscale="log", title="Three nodes under load; grey: a fault, and the recovery from it")
    panels[-1].set_xlabel("minutes")
    figure.savefig(cluster.directory / "soak.png")
