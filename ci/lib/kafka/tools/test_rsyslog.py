"""rsyslog with its module omkafka, from Debian's packages."""

import subprocess

from common import cluster, new_name, stored_codecs
from lines import LINES, SCRATCH, Case, joined, run
from nodes import until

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


class Rsyslog(Case):
    def test_the_topic_has_the_same_messages_as_the_file_of_rsyslog(self):
        topic, socket, file = new_name(), SCRATCH / "syslog.socket", SCRATCH / "syslog"
        brokers, configuration = str(cluster().brokers.split(",")).replace("'", '"'), SCRATCH / "rsyslog.conf"
        configuration.write_text(CONFIGURATION.format(socket=socket, file=file, brokers=brokers, topic=topic))
        daemon = self.enterContext(subprocess.Popen(["/usr/sbin/rsyslogd", "-n", "-iNONE", "-f", configuration]))
        self.addCleanup(daemon.terminate)
        until("rsyslog listens", socket.exists)
        logs = [line for node in cluster().nodes for line in node.log_file.read_bytes().splitlines() if line]
        for tag, lines in ("seedlog", logs), ("docs", LINES):
            run("logger", "--socket", socket, "--size=7KiB", "--tag", tag, input=joined(lines))
        count = len(logs) + len(LINES)
        until("the file has all messages", lambda: file.exists() and file.read_bytes().count(b"\n") >= count)
        until("the topic exists", lambda: topic.encode() in cluster().seedlog("topic", "list"))

        def stored() -> list[bytes]:
            # Each record ends with its own newline.
            return cluster().seedlog("consume", "-t", topic).splitlines()[::2]

        until("the topic has all messages", lambda: len(stored()) >= count)
        self.assert_same_lines(stored(), file.read_bytes().splitlines())
        self.assertEqual(len(stored()), count)
        # librdkafka does not compress a batch that would grow.
        self.assertIn("gzip", stored_codecs(topic))
        print(f"{count} messages, such as {stored()[0][:100]}", end=" ", flush=True)
