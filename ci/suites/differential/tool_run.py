"""One run of a case for a command-line tool against one system."""

import re

from .normalizer import CASE_PREFIX, keyed
from .run import Run
from .system import System
from .tool_runner import ToolRunner
from .transaction_tables import transaction_rows

EXCEPTION = re.compile(r"\w+Exception\b")
REPLICAS = re.compile(r"Leader: (?P<leader>\d+)\tReplicas: (?P<replicas>[\d,]+)\tIsr: (?P<isr>[\d,]+)")
TOPIC_ID = re.compile(r"(?<=TopicId: )(?!A{22})[\w-]{22}")
BROKER_MESSAGE = re.compile(r"(Error while executing topic command :|Exception:) .*")
# Kafka lists the credentials of a user in arbitrary order.
CREDENTIALS = re.compile(r"SCRAM-SHA-\d+=iterations=.*")
FIRST_WORD = re.compile(r"[^\s=:]*")


class ToolRun(Run):
    def __init__(self, system: System, prefix: str, tool: str, runner: ToolRunner):
        super().__init__(system, prefix)
        self.tool = tool
        self.runner = runner

    def compare_output(self, label: str, arguments: str, fails: bool = False) -> None:
        """Runs the tool, and observes its exit status, its output, and the classes of the exceptions that it reports.

        Without `fails`, the tool must succeed on Kafka: a mistyped command would fail alike on both systems.
        """
        self.requests_sent += 1
        result = self.runner.run(self.tool, self.system.tool_options() + arguments.split())
        self.system.settle()

        exceptions = sorted(set(EXCEPTION.findall(result.stdout + result.stderr)))
        if self.system.cluster.name == "kafka":
            assert bool(result.returncode or exceptions) == fails, result

        self.observe(label, {"status": result.returncode, "exceptions": exceptions})
        if self.tool == "kafka-transactions":
            self.observations[label]["stdout"] = transaction_rows(result.stdout, self.normalizer)
        else:
            self.observations[label]["stdout"] = self._lines(result.stdout)
        if not exceptions:
            self.observations[label]["stderr"] = self._lines(result.stderr)

    def _lines(self, output: str) -> dict:
        """The lines by their first word, without the padding of tables. Tabs divide a line into fields."""
        lines = [re.sub(" +", " ", line).strip() for line in self._normalize(output).splitlines()]
        own_lines = sorted(line for line in lines if line and not CASE_PREFIX.search(line))
        return keyed((FIRST_WORD.match(line)[0], split_fields(line)) for line in own_lines)

    def _normalize(self, output: str) -> str:
        for member_id, placeholder in self.normalizer.placeholders["member"].items():
            output = output.replace(member_id, placeholder)

        coordinator = rf"{re.escape(self.system.leader.address)} +\({self.system.leader_id}\)"
        output = re.sub(coordinator, "<coordinator>", output)
        output = re.sub(rf"\bbroker {self.system.leader_id}\b", "broker <node>", output)
        output = REPLICAS.sub(self._replica_roles, output)
        output = TOPIC_ID.sub(lambda match: self.normalizer.placeholder("topic", match[0]), output)
        output = CREDENTIALS.sub(lambda match: ", ".join(sorted(match[0].split(", "))), output)
        output = BROKER_MESSAGE.sub(r"\1 <message>", output)
        return output.replace(self.prefix, "")

    def _replica_roles(self, match: re.Match) -> str:
        def roles(group: str) -> list[str]:
            return self.normalizer.roles([int(node) for node in match[group].split(",")], int(match["leader"]))

        return f"Replicas: {','.join(roles('replicas'))}\tIsr: {','.join(sorted(roles('isr')))}"


def split_fields(line: str) -> dict | str:
    if "\t" not in line:
        return line
    fields = (field.partition(":") for field in line.split("\t"))
    return keyed((name, value.strip()) for name, _, value in fields)
