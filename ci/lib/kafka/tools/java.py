"""Java's client. KAFKA_JARS names the directory of its jars."""

import os
import subprocess
import threading
import time

import groups
from common import cluster, new_name
from lines import HERE, SCRATCH, Case, example, run
from nodes import Cluster, until

CLASSES = ["-cp", f"{SCRATCH}:{os.environ['KAFKA_JARS']}/*"]
JAVA = ["java", "-XX:TieredStopAtLevel=1", *CLASSES]
KILLS = 3


class Java(Case):
    @classmethod
    def setUpClass(cls):
        run("javac", *CLASSES, "-d", SCRATCH, *HERE.glob("*.java"))

    def test_java_writes_and_reads_with_each_codec(self):
        self.check_each_codec(*JAVA, "Lines")

    def test_the_admin_client_creates_changes_trims_and_deletes_a_topic(self):
        wanted = """nodes: 3, listed: true, created again: TopicExistsException, partitions: 5, replicas: 3,
            retention.ms: 3600000, retention.bytes: 1000000, merge: InvalidConfigurationException,
            offset: 3, offset: 7, offset: 10, has bytes: true, deleted: UnknownTopicOrPartitionException,
            transactions: TransactionalIdAuthorizationException"""
        found = run(*JAVA, "Administer", cluster().brokers, new_name())
        self.assertEqual([line.decode() for line in found], [line.strip() for line in wanted.split(",")])

    def test_the_default_producer_writes_each_record_once_while_leaders_are_killed(self):
        nodes, offsets, lines, ends = self.enterContext(Cluster(3)), SCRATCH / "offsets", [], threading.Event()
        command, output = [*JAVA, "Lines", "write", nodes.brokers, "numbers", "none"], offsets.open("wb")
        producer = subprocess.Popen(command, bufsize=0, stdin=subprocess.PIPE, stdout=output, stderr=subprocess.PIPE)
        for end in output.close, producer.kill, ends.set:
            self.addCleanup(end)

        def feed():
            # A steady flow, so that each kill meets requests in flight.
            while not ends.is_set():
                lines.extend(b"record %d" % number for number in range(len(lines), len(lines) + 10))
                producer.stdin.write(b"\n".join(lines[-10:]) + b"\n")
                time.sleep(0.002)

        def wait_for_further_records():
            wanted = len(lines) + 2000
            until("further records are acknowledged", lambda: offsets.read_bytes().count(b"\n") >= wanted)

        feeder = threading.Thread(target=feed)
        feeder.start()
        wait_for_further_records()
        for _ in range(KILLS):
            leader = nodes.wait_until_ready()
            leader.kill()
            wait_for_further_records()
            leader.start()
        ends.set()
        feeder.join()
        last_line = producer.communicate(timeout=120)[1].decode().splitlines()[-1]
        self.assert_written(offsets.read_bytes().splitlines(), nodes.seedlog("consume", "-t", "numbers"), lines)
        self.assertRegex(last_line, "^records sent again: [1-9]")
        print(f"{len(lines)} records, {KILLS} kills, {last_line}", end=" ", flush=True)

    def test_a_group_goes_on_while_members_and_leaders_fail(self):
        java = groups.program("Java", *JAVA, "Member")
        sticky = groups.program("Java, cooperative", *JAVA, "Member", further=["CooperativeStickyAssignor"])
        nodes = self.enterContext(Cluster(3, ["--heartbeat-ms=300"]))
        each = [[java], [java, groups.seedlog()], [sticky, groups.COOPERATIVE[1]]]
        found = [groups.members_fail(nodes, kinds) for kinds in each]
        print(*found, groups.leaders_fail(nodes, each), sep="; ", end=" ", flush=True)

    def test_the_example_of_the_documentation_writes_its_record(self):
        topic, source = new_name(), SCRATCH / "Example.java"
        source.write_text(f"""import java.util.*;
            import org.apache.kafka.clients.producer.*;
            import org.apache.kafka.common.serialization.*;
            class Example {{ public static void main(String[] none) throws Exception {{
            {example("java", topic)} }} }}""")
        self.assertEqual(run(*JAVA, source), [b"0"])
        self.assertEqual(cluster().seedlog("consume", "-t", topic), b"hello\n")
