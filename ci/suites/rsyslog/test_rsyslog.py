"""rsyslog with its module omkafka, from Debian's packages."""

import json

from fixtures import need, run, running, until
from fixtures.lines import LINES, assert_same_lines, joined
from fixtures.topics import stored_codecs, unique_name

# rsyslog writes each message to a file and to a new topic, in the same form.
CONFIGURATION = """
module(load="imuxsock" SysSock.Use="off")
module(load="omkafka")
input(type="imuxsock" Socket="{socket}" ruleset="both")
ruleset(name="both") {{
    action(type="omfile" file="{file}" template="RSYSLOG_FileFormat")
    action(type="omkafka" broker={brokers} topic="{topic}" template="RSYSLOG_FileFormat"
           confParam=["compression.codec=gzip"])
}}
"""


def test_the_topic_receives_the_same_messages_as_the_file(cluster, tmp_path):
    need("rsyslog")
    topic = unique_name()
    socket = tmp_path / "socket"
    file = tmp_path / "syslog"
    brokers = json.dumps([node.address for node in cluster.nodes])
    configuration = tmp_path / "rsyslog.conf"
    configuration.write_text(CONFIGURATION.format(socket=socket, file=file, brokers=brokers, topic=topic))

    node_logs = [line for node in cluster.nodes for line in node.log_file.read_bytes().splitlines() if line]
    count = len(node_logs) + len(LINES)

    def stored() -> list[bytes]:
        # Each record ends with its own newline.
        return cluster.seedlog("consume", "-t", topic).splitlines()[::2]

    with running("/usr/sbin/rsyslogd", "-n", "-iNONE", "-f", configuration):
        until("rsyslog listens", socket.exists)
        for tag, lines in {"seedlog": node_logs, "docs": LINES}.items():
            run("logger", "--socket", socket, "--size=7KiB", "--tag", tag, input=joined(lines), text=False)

        until("the file has all messages", lambda: file.exists() and file.read_bytes().count(b"\n") >= count)
        until("the topic exists", lambda: topic.encode() in cluster.seedlog("topic", "list"))
        until("the topic has all messages", lambda: len(stored()) >= count)

    assert_same_lines(stored(), file.read_bytes().splitlines())
    assert len(stored()) == count
    # librdkafka does not compress a batch that would grow.
    assert "gzip" in stored_codecs(cluster, topic)
