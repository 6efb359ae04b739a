"""Sarama, the client for Go, from Debian's package."""

import os

import groups
from common import cluster, new_name, new_topic
from lines import HERE, SCRATCH, Case, example, run
from nodes import Cluster

GO = os.environ | {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}
PROGRAM = SCRATCH / "lines"


class Sarama(Case):
    @classmethod
    def setUpClass(cls):
        run("go", "build", "-o", PROGRAM, HERE / "lines.go", env=GO)

    def test_sarama_writes_and_reads_with_each_codec(self):
        self.check_each_codec(PROGRAM)

    def test_a_group_goes_on_while_members_fail(self):
        run("go", "build", "-o", SCRATCH / "member", HERE / "member.go", env=GO)
        sarama = groups.program("Sarama", SCRATCH / "member", commits_by_itself=False)
        nodes = self.enterContext(Cluster(3, ["--heartbeat-ms=300"]))
        print(groups.members_fail(nodes, [sarama]), end=" ", flush=True)
        print(groups.members_fail(nodes, [sarama, groups.seedlog()]), end=" ", flush=True)
        print(groups.leaders_fail(nodes, [[sarama]]), end=" ", flush=True)

    def test_the_default_version_of_sarama_is_refused(self):
        with self.assertRaisesRegex(RuntimeError, "version of API is not supported"):
            run(PROGRAM, "write", cluster().brokers, new_topic(), "none", input=b"a\n", env={"DEFAULT_VERSION": "yes"})

    def test_the_example_of_the_documentation_writes_its_record(self):
        topic, source = new_name(), SCRATCH / "example.go"
        imports = 'import ("fmt"; "log"; "github.com/Shopify/sarama")'
        source.write_text(f"package main\n{imports}\nfunc main() {{\n{example('go', topic)}}}\n")
        self.assertEqual(run("go", "run", source, env=GO), [b"0 0 <nil>"])
        self.assertEqual(cluster().seedlog("consume", "-t", topic), b"hello\n")
