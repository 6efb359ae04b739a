"""Prints dashboard.json, the Grafana dashboard. To change the dashboard, change the panels below and run:

ci/steps/dashboard --write
"""

import itertools
import json

from grafana_foundation_sdk.builders import common, dashboard, prometheus, statetimeline, timeseries
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.models.common import TooltipDisplayMode
from grafana_foundation_sdk.models.dashboard import (
    DashboardCursorSync,
    DataSourceRef,
    ValueMap,
    ValueMappingResult,
    VariableRefresh,
    VariableSort,
)

# In a query, NODES stands for the nodes that are chosen at the top of the dashboard.
NODES = 'job="$job", instance=~"$instance"'
NODE = "{{instance}}"
SOURCE = DataSourceRef(type_val="prometheus", uid="$datasource")
GOOD, BAD = "green", "red"

Panel = statetimeline.Panel | timeseries.Panel


def rate(metric: str, by: str = "instance") -> str:
    return f"sum by ({by}) (rate({metric}{{NODES}}[$__rate_interval]))"


def quantile(share: float, histogram: str, by: str = "instance") -> str:
    return f"histogram_quantile({share}, {rate(f'{histogram}_bucket', f'{by}, le')})"


def mean(histogram: str) -> str:
    return f"{rate(f'{histogram}_sum')} / {rate(f'{histogram}_count')}"


def top_topics(query: str) -> dict[str, str]:
    """Each node reports the same topics, so a sum would count them several times."""
    return {"{{topic}}": f"topk(10, max by (topic) ({query}))"}


# For each panel: title, unit, what a bad value means, and the queries by their legends. A metric that is 0 or 1 has
# the colours and texts of these values instead of a unit.
ROWS: dict[str, list[tuple[str, str | dict[int, tuple[str, str]], str, dict[str, str]]]] = {
    "Health": [
        (
            "Ready",
            {0: (BAD, "not ready"), 1: (GOOD, "ready")},
            "A node that is not ready does not serve all requests. Its /readyz gives the reason.",
            {NODE: "seedlog_ready{NODES}"},
        ),
        (
            "Quorum reachable",
            {0: (BAD, "no majority"), 1: (GOOD, "majority")},
            "Without a majority the cluster accepts no records. If only one node reports this, check its network.",
            {NODE: "seedlog_quorum_reachable{NODES}"},
        ),
        (
            "Gossip members",
            "short",
            "Suspect members respond late; members that are down do not respond. Each node has its own view.",
            {f"{NODE} {{{{state}}}}": "seedlog_gossip_members{NODES}"},
        ),
        (
            "Clock offset",
            "s",
            "The node's clock minus the clocks of a majority. More than a second: check the machine's time service.",
            {NODE: "seedlog_clock_offset_seconds{NODES}"},
        ),
        (
            "Certificates expire in",
            "s",
            "After this time, the nodes and clients refuse the certificate. A node without TLS has none.",
            {f"{NODE} {{{{certificate}}}}": "seedlog_certificate_expiry_timestamp_seconds{NODES} - time()"},
        ),
        (
            "CPU usage",
            "percentunit",
            "100% is one core. A node at the limit of its machine responds late and can lose leadership.",
            {NODE: "rate(process_cpu_seconds_total{NODES}[$__rate_interval])"},
        ),
        (
            "Memory",
            "bytes",
            "Resident memory. It must not grow for days under the same load.",
            {NODE: "process_resident_memory_bytes{NODES}"},
        ),
        (
            "File descriptor usage",
            "percentunit",
            "From 40% the node can refuse connections. Raise `ulimit -n`, or find the clients that open too many.",
            {NODE: "process_open_fds{NODES} / process_max_fds{NODES}"},
        ),
        (
            "Refused connections, calls and files",
            "cps",
            "Too many connections; callers without permission; failed TLS handshakes; invalid policies or "
            "certificates.",
            {
                f"{NODE} connections": rate("seedlog_refused_connections_total"),
                f"{NODE} calls": rate("seedlog_refused_calls_total"),
                f"{NODE} handshakes": rate("seedlog_failed_handshakes_total"),
                f"{NODE} policies": rate("seedlog_rejected_policies_total"),
                f"{NODE} certificates": rate("seedlog_rejected_certificates_total"),
            },
        ),
    ],
    "Traffic": [
        (
            "Requests",
            "reqps",
            "Completed client requests. A sudden drop means that clients cannot reach the nodes.",
            {"{{method}}": rate("seedlog_requests_total", "method")},
        ),
        (
            "Failed requests",
            "reqps",
            "Failed calls by the reason that the client got; docs/reference/errors.md explains the reasons. "
            "OFFSET_OUT_OF_RANGE is also the normal response at the end of the log.",
            {"{{reason}}": rate("seedlog_refused_requests_total", "reason")},
        ),
        (
            "Open connections",
            "short",
            "Client and peer connections. Steady growth means that a client does not close them.",
            {NODE: "seedlog_open_connections{NODES}"},
        ),
        (
            "Records",
            "cps",
            "Records that clients appended and read through each node.",
            {
                f"{NODE} in": rate("seedlog_produced_records_total"),
                f"{NODE} out": rate("seedlog_consumed_records_total"),
            },
        ),
        (
            "Bytes",
            "Bps",
            "Bytes of the records that clients appended and read through each node.",
            {
                f"{NODE} in": rate("seedlog_produced_bytes_total"),
                f"{NODE} out": rate("seedlog_consumed_bytes_total"),
            },
        ),
        (
            "Records per produce request",
            "short",
            "The mean. If it is near 1 under high load, clients would benefit from batching.",
            {NODE: mean("seedlog_produce_batch_records")},
        ),
        (
            "Tails",
            "short",
            "Clients that follow the end of a partition.",
            {NODE: "seedlog_tails{NODES}"},
        ),
        (
            "Lag of the slowest tail",
            "short",
            "Records that the slowest tail has not received yet. Growth means that this client is too slow.",
            {NODE: "seedlog_slowest_tail_lag_records{NODES}"},
        ),
        (
            "In-flight request memory",
            "bytes",
            "At its limit (at most 32 MiB), further requests wait: a disk or the network is too slow.",
            {NODE: "seedlog_in_flight_bytes{NODES}"},
        ),
    ],
    "Topics": [
        (
            "Appended records by topic",
            "cps",
            "The ten busiest topics. `(others)` is the sum of those after the 200 oldest ones.",
            top_topics("rate(seedlog_topic_appended_records_total{NODES}[$__rate_interval])"),
        ),
        (
            "Appended bytes by topic",
            "Bps",
            "The ten busiest topics, after compression.",
            top_topics("rate(seedlog_topic_appended_bytes_total{NODES}[$__rate_interval])"),
        ),
        (
            "Size by topic",
            "bytes",
            "The ten largest topics. If one only grows, set a retention limit: `seedlog topic set`.",
            top_topics("seedlog_topic_kept_bytes{NODES}"),
        ),
        (
            "Tail lag by topic",
            "short",
            "Records that the slowest tails have not received yet. Growth means that a client is too slow.",
            top_topics("seedlog_topic_tail_lag_records{NODES}"),
        ),
        (
            "Topics, partitions and producers",
            "short",
            "Their limits follow the leader's memory. The leader forgets idle producers if new ones need the space.",
            {what: f"max(seedlog_{what}{{NODES}})" for what in ("topics", "partitions", "producers")},
        ),
        (
            "Live and dead bytes",
            "bytes",
            "Dead bytes normally stay below live bytes or 16 segments. If held_back is above 0, run `seedlog status`.",
            {what: f"max(seedlog_{what}_bytes{{NODES}})" for what in ("live", "dead", "held_back")},
        ),
        (
            "Relocated bytes",
            "Bps",
            "Old records that the leader rewrites. If this stays above the append rate, the disk is too small.",
            {"relocated": "max(rate(seedlog_relocated_bytes_total{NODES}[$__rate_interval]))"},
        ),
        (
            "Limit usage",
            "percentunit",
            "Refusals begin at 100 %. `seedlog status` names the largest users, and more memory raises all limits.",
            {"{{limit}}": "max by (limit) (seedlog_limit_used{NODES} / seedlog_limit_max{NODES})"},
        ),
    ],
    "Compaction": [
        (
            "Bytes awaiting compaction",
            "bytes",
            "The ten largest amounts. By default, a pass begins when half of a partition awaits compaction.",
            {"{{topic}}": "topk(10, max by (topic) (seedlog_topic_dirty_bytes{NODES}))"},
        ),
        (
            "Bytes removed by compaction",
            "Bps",
            "Older values and expired tombstones. They stay on the disk as dead bytes until their segment is removed.",
            {"removed": "sum(rate(seedlog_compaction_removed_bytes_total{NODES}[$__rate_interval]))"},
        ),
        (
            "Compaction delay",
            "s",
            "How long a partition has needed compaction without catching up. If it grows, run `seedlog doctor`.",
            {"delay": "max(seedlog_compaction_delay_seconds{NODES})"},
        ),
    ],
    "Transactions": [
        (
            "Open transactions",
            "short",
            "Transactions of Kafka producers that have not ended. `seedlog transaction list` shows them.",
            {"open": "max(seedlog_transactions_open{NODES})"},
        ),
        (
            "Oldest open transaction",
            "s",
            "For how long a transaction has held back the consumers of its partitions.",
            {"age": "min(seedlog_transaction_oldest_open_seconds{NODES})"},
        ),
        (
            "Transactional ids",
            "short",
            "The ids that the cluster remembers. It forgets idle ones after seven days, or when it needs the space.",
            {"ids": "max(seedlog_transactional_ids{NODES})"},
        ),
    ],
    "Consumer groups": [
        (
            "Lag by group",
            "short",
            "The ten largest lags, in records. Growing lag means that the consumers are too slow or have stopped.",
            {"{{group}} {{topic}}": "topk(10, max by (group, topic) (seedlog_group_lag_records{NODES}))"},
        ),
        (
            "Members by group",
            "short",
            "The ten largest groups. Members beyond the number of partitions get no records.",
            {"{{group}}": "topk(10, max by (group) (seedlog_group_members{NODES}))"},
        ),
        (
            "Rebalances in the last ten minutes",
            "short",
            "Each member that joins or leaves causes one. Frequent rebalances suggest crashes or timeouts.",
            {"{{group}}": "topk(10, max by (group) (delta(seedlog_group_generation{NODES}[10m])))"},
        ),
    ],
    "Latency": [
        (
            "Requests, 99th percentile",
            "s",
            "One request in a hundred takes longer. Compare with the panels beside it to find the slow part.",
            {"{{method}}": quantile(0.99, "seedlog_request_duration_seconds", "method")},
        ),
        (
            "Requests, median",
            "s",
            "Half of the requests take longer.",
            {"{{method}}": quantile(0.5, "seedlog_request_duration_seconds", "method")},
        ),
        (
            "Commit, 99th percentile",
            "s",
            "From the proposal of an entry to its commit. If syncs are fast, suspect the network or a follower.",
            {NODE: quantile(0.99, "seedlog_commit_duration_seconds")},
        ),
        (
            "Sync, 99th percentile",
            "s",
            "The sync of a write batch. Above half a heartbeat (75 ms), followers may replace a healthy leader.",
            {NODE: quantile(0.99, "seedlog_sync_duration_seconds")},
        ),
        (
            "Write, 99th percentile",
            "s",
            "Time to write a batch, without the sync. High values mean that the machine is low on memory.",
            {NODE: quantile(0.99, "seedlog_write_duration_seconds")},
        ),
        (
            "Apply, 99th percentile",
            "s",
            "Applying a set of committed entries. High values mean that the CPU is busy.",
            {NODE: quantile(0.99, "seedlog_apply_duration_seconds")},
        ),
    ],
    "Raft": [
        (
            "Leader",
            {0: ("text", "follower"), 1: ("blue", "leader")},
            "One node leads. Without a leader the cluster accepts no records.",
            {NODE: "seedlog_is_leader{NODES}"},
        ),
        (
            "Leader changes in the last hour",
            "short",
            "Unless nodes were restarted, changes mean that the network, a disk or a CPU is too slow.",
            {NODE: "increase(seedlog_leader_changes_total{NODES}[1h])"},
        ),
        (
            "Term",
            "short",
            "Each election begins a new term. Growth without a new leader means that no candidate gets a majority.",
            {NODE: "seedlog_term{NODES}"},
        ),
        (
            "Follower lag",
            "short",
            "Entries that the follower lacks, as the leader sees it. If the lag grows, the follower is too slow.",
            {"{{peer}}": "max by (peer) (seedlog_peer_lag_entries{NODES})"},
        ),
        (
            "Follower reachability",
            {0: (BAD, "unreachable"), 1: (GOOD, "reachable")},
            "If too many followers are unreachable, the leader has no majority.",
            {"{{peer}}": "max by (peer) (seedlog_peer_reachable{NODES})"},
        ),
        (
            "Apply lag",
            "short",
            "Committed entries that are not applied yet. Consumers wait for them. The number must return to 0.",
            {NODE: "seedlog_committed_index{NODES} - seedlog_applied_index{NODES}"},
        ),
    ],
    "Disk": [
        (
            "Free space",
            "bytes",
            "Below the reserve, the node refuses records.",
            {NODE: "seedlog_disk_free_bytes{NODES}", f"{NODE} reserve": "seedlog_disk_reserve_bytes{NODES}"},
        ),
        (
            "Log size",
            "bytes",
            "If it only grows, set a retention limit: `seedlog topic set`.",
            {NODE: "seedlog_log_bytes{NODES}"},
        ),
        (
            "Segments",
            "short",
            "A trim removes whole segments. If the number only grows, nothing trims the log.",
            {NODE: "seedlog_segments{NODES}"},
        ),
        (
            "Stalled",
            {0: (GOOD, "healthy"), 1: (BAD, "stalled")},
            "The disk has not finished a write for some seconds. The node is not ready until it has.",
            {NODE: "seedlog_disk_stalled{NODES}"},
        ),
        (
            "Entries per sync",
            "short",
            "The mean. It grows with the load, because entries that wait for the disk share one sync.",
            {NODE: mean("seedlog_write_batch_entries")},
        ),
        (
            "Disk write queue",
            "short",
            "Requests that wait for the disk writer. A number that stays high means that the disk is too slow.",
            {NODE: "seedlog_writer_queue_requests{NODES}"},
        ),
        (
            "Space reserved for pending writes",
            "bytes",
            "Space that accepted entries will take. It must return to 0 when nobody writes.",
            {NODE: "seedlog_reserved_disk_bytes{NODES}"},
        ),
    ],
    "Repair": [
        (
            "Damage",
            {0: (GOOD, "none"), 1: (BAD, "damaged")},
            "A segment is damaged and the first repair failed. The node tries again until a peer has the entries.",
            {NODE: "seedlog_damaged{NODES}"},
        ),
        (
            "End of the log lost",
            {0: (GOOD, "complete"), 1: (BAD, "lost")},
            "The node does not vote until it has all entries again.",
            {NODE: "seedlog_tail_lost{NODES}"},
        ),
        (
            "Repair at startup",
            {0: (GOOD, "none"), 1: ("orange", "repairing")},
            "The node repairs its log before it serves.",
            {NODE: "seedlog_repairing{NODES}"},
        ),
        (
            "Repaired entries since startup",
            "short",
            "Entries that peers sent for repairs. Check the disk of a node that repairs its log repeatedly.",
            {
                f"{NODE} at startup": "seedlog_repaired_entries_total{NODES}",
                f"{NODE} while running": "seedlog_live_repaired_entries_total{NODES}",
            },
        ),
        (
            "Silently lost entries since startup",
            "short",
            "The disk reported a sync as done and lost the entries. Replace this disk.",
            {NODE: "seedlog_silently_lost_entries_total{NODES}"},
        ),
        (
            "Scrub",
            "Bps",
            "How fast the node reads its log to look for damage. It pauses for ten minutes at the end of the log.",
            {NODE: rate("seedlog_scrubbed_bytes_total")},
        ),
    ],
}


def panel(title: str, unit: str | dict[int, tuple[str, str]], description: str, queries: dict[str, str]) -> Panel:
    built: Panel
    if isinstance(unit, dict):
        texts = {str(value): ValueMappingResult(text=text, color=color) for value, (color, text) in unit.items()}
        built = statetimeline.Panel().mappings([ValueMap(options=texts)])
    else:
        built = timeseries.Panel().unit(unit).fill_opacity(10)
        if unit != "s":
            built.min(0)
    for number, (legend, query) in enumerate(queries.items()):
        target = prometheus.Dataquery().ref_id(chr(ord("A") + number)).legend_format(legend).range()
        built.with_target(target.expr(query.replace("NODES", NODES)).exemplar("_bucket" in query))
    built.tooltip(common.VizTooltipOptions().mode(TooltipDisplayMode.MULTI))
    return built.title(title).description(description).datasource(SOURCE).span(8).height(7)


def variable(name: str, label: str, query: str) -> dashboard.QueryVariable:
    built = dashboard.QueryVariable(name).label(label).datasource(SOURCE).query(query)
    return built.refresh(VariableRefresh.ON_TIME_RANGE_CHANGED).sort(VariableSort.ALPHABETICAL_ASC)


def main() -> None:
    built = (
        dashboard.Dashboard("seedlog")
        .uid("seedlog")
        .description("The nodes of a seedlog cluster")
        .tags(["seedlog"])
        .time("now-1h", "now")
        .refresh("30s")
        .tooltip(DashboardCursorSync.CROSSHAIR)
        .with_variable(dashboard.DatasourceVariable("datasource").label("Data source").type("prometheus"))
        .with_variable(variable("job", "Cluster (job)", "label_values(seedlog_build_info, job)"))
        .with_variable(
            variable("instance", "Node", 'label_values(seedlog_build_info{job="$job"}, instance)')
            .multi(True)
            .include_all(True)
        )
    )
    numbers = itertools.count(1)
    for title, panels in ROWS.items():
        built.with_row(dashboard.Row(title).id(next(numbers)))
        for each in panels:
            built.with_panel(panel(*each).id(next(numbers)))
    print(json.dumps(built.build(), cls=JSONEncoder, indent=1, sort_keys=True))


if __name__ == "__main__":
    main()
