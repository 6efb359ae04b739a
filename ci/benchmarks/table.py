"""Prints aims and measurements as a table in Markdown."""

import statistics


def head() -> None:
    print("| aim | wanted | measured | |\n|---|--:|--:|---|")


def row(what: str, values: list[float], least: float | None = None, most: float | None = None) -> None:
    """Shows the median, and in brackets the least and the most."""
    median = statistics.median(values)
    shown = [f"{value:.{0 if median >= 1000 else 2}f}" for value in (median, min(values), max(values))]
    wanted = "-" if least is most is None else f"<= {most}" if least is None else f">= {least}"
    verdict = "" if wanted == "-" else "met" if (median <= most if least is None else median >= least) else "**missed**"
    print(
        f"| {what} | {wanted} | {shown[0]}{' ({}..{})'.format(*shown[1:]) * (len(values) > 1)} | {verdict} |",
        flush=True,
    )
