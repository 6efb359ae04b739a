"""Runs the commands of the MirrorMaker page: from Apache Kafka to a secured cluster, and back."""

from confluent_kafka import OFFSET_END, TopicPartition

from fixtures import KafkaCluster, SeedlogCluster
from fixtures.apps.reference_client import ReferenceClient
from fixtures.apps.waiting import eventually, eventually_equal
from fixtures.pages import Page
from migration.shop import PARTITIONS, TOPIC, Group, Shop, abort_a_transaction, recreate_topic, write
from migration.terminal import Terminal

PAGE = "guides/mirror-maker.md"
# This topic has no records at the cutover.
QUIET_TOPIC = "shop.refunds"
RECREATED_TOPIC = "shop.carts"


class Migration:
    """The group `billing` lags a little whenever it moves. `audit` stays among the records from before the copy."""

    def __init__(self, kafka: KafkaCluster, seedlog: SeedlogCluster, terminal: Terminal):
        self.page = Page(PAGE)
        self.seedlog = seedlog
        self.terminal = terminal
        self.kafka = ReferenceClient(kafka)
        self.shop = Shop()
        self.billing = Group("billing")
        self.audit = Group("audit")

    def run_section(self, heading: str) -> None:
        for block in self.page.take(heading):
            self.terminal.run(block.code)

    def set_up(self) -> None:
        create_user, *configure = self.page.take("Set up")
        # Repeating the step must keep the password.
        for block in [create_user, create_user, *configure]:
            self.terminal.run(block.code)
        for user, role in [("shop", "--produce"), ("billing", "--consume --group billing")]:
            self.terminal.run(f"seedlog user add {user} --output json | jq -r .password > {user}.password")
            self.terminal.run(f"seedlog acl allow {user} {role} --topic 'shop.*'")

    def log_in(self, user: str) -> ReferenceClient:
        return ReferenceClient(self.seedlog, self.terminal.login(user))

    def create_trimmed_topic(self, topic: str) -> None:
        """Its offsets begin at 50, and those of its copy at 0."""
        self.kafka.create_topic(topic, PARTITIONS)
        for number in range(50 * PARTITIONS):
            self.kafka.send(topic, "order", "deleted", partition=number % PARTITIONS)
        self.kafka.flush()
        ends = [TopicPartition(topic, partition, OFFSET_END) for partition in range(PARTITIONS)]
        for response in self.kafka.admin.delete_records(ends).values():
            response.result()

    def fill_kafka(self) -> None:
        self.create_trimmed_topic(TOPIC)
        self.create_trimmed_topic(QUIET_TOPIC)
        self.kafka.create_topic("unrelated", 1)
        self.kafka.create_topic(RECREATED_TOPIC, 1)
        write(self.kafka, RECREATED_TOPIC, "old")
        self.shop.write(self.kafka, 1500)
        abort_a_transaction(self.kafka)
        self.shop.write(self.kafka, 1500)
        self.billing.read(self.kafka, 2000)
        self.audit.read(self.kafka, 300)

    def move_billing(self, source: ReferenceClient, target: ReferenceClient, describe: str) -> None:
        old_count = self.shop.count
        eventually("the copy catches up", lambda: len(target.records_so_far(TOPIC)) >= old_count)
        old_records = [record for record in target.records_so_far(TOPIC) if int(record.value) < old_count]

        def has_translated_offsets() -> bool:
            offsets = target.committed_offsets("billing", TOPIC)
            return all(record.offset < offsets[record.partition] for record in old_records)

        self.shop.wait_for_more(600)
        self.billing.read(source, self.shop.count - 60)
        eventually("the offsets of the group are translated", has_translated_offsets)
        assert TOPIC in self.terminal.run(describe)
        assert min(self.billing.read(target, self.shop.count)) >= old_count

    def move_to_seedlog(self) -> None:
        [copy] = self.page.take("1. Start MirrorMaker")
        [check] = self.page.take("2. Check that the copy has caught up")
        [describe] = self.page.take("3. Move the consumer groups")
        final_check, save_offsets = self.page.take("4. Move the producers")

        topics = set(self.kafka.admin.list_topics().topics)
        with self.terminal.running("to-seedlog", copy.code):
            with self.shop.writing(self.kafka):
                self.move_billing(self.kafka, self.log_in("billing"), describe.code)
                self.terminal.repeat(check)
                self.audit.read(self.log_in("mirrormaker"), 600)

            # Now each partition ends with offsets that MirrorMaker never copies.
            abort_a_transaction(self.kafka)
            self.terminal.repeat(final_check)
        self.terminal.run(save_offsets.code)
        self.check_orders(self.log_in("billing"))
        assert set(self.kafka.admin.list_topics().topics) == topics

    def set_retention(self) -> None:
        admin = self.log_in("mirrormaker")
        assert admin.settings(TOPIC)["retention.ms"] == "-1"
        self.run_section("5. Set the retention")
        assert admin.settings(TOPIC)["retention.ms"] == "604800000"

    def complicate_the_rollback(self) -> None:
        admin = self.log_in("mirrormaker")
        write(self.kafka, QUIET_TOPIC, "overlooked")
        write(admin, QUIET_TOPIC, "new")
        admin.commit("refunds", QUIET_TOPIC, {0: 1})
        recreate_topic(admin, RECREATED_TOPIC)
        write(admin, RECREATED_TOPIC, "first", "second")

    def move_back(self) -> None:
        prepare, copy = self.page.take("Copy the new records back")
        [accept_late_records] = self.page.take("Late records in Kafka")
        describe, final_check = self.page.take("Move the applications back")

        # Kafka has one broker, so one of the page's special cases applies.
        self.terminal.use_one_replica()

        assert self.terminal.try_run(prepare.code).returncode == 1
        prepare.check_output(self.terminal.run(accept_late_records.code))
        assert "is missing" in self.terminal.try_run(final_check.code).stdout

        with self.terminal.running("to-kafka", copy.code):
            with self.shop.writing(self.log_in("shop")):
                self.move_billing(self.log_in("billing"), self.kafka, describe.code)
            self.terminal.repeat(final_check)

        self.shop.write(self.kafka, 30)
        self.billing.read(self.kafka, self.shop.count)
        self.audit.read(self.kafka, self.shop.count)
        self.check_orders(self.kafka)
        eventually_equal("the refunds", lambda: values(self.kafka, QUIET_TOPIC, 0), ["overlooked", "new"])
        assert self.kafka.committed_offsets("refunds", QUIET_TOPIC)[0] == 0
        eventually_equal("the carts", lambda: values(self.kafka, RECREATED_TOPIC, 0), ["old", "first", "second"])

    def check_orders(self, client: ReferenceClient) -> None:
        """Each order is in its partition, once and in order."""
        for partition in range(PARTITIONS):
            expected = [str(number) for number in range(partition, self.shop.count, PARTITIONS)]
            eventually_equal(f"the orders of partition {partition}", lambda: values(client, TOPIC, partition), expected)


def values(client: ReferenceClient, topic: str, partition: int) -> list[str]:
    return [record.value for record in client.records_so_far(topic) if record.partition == partition]


def test_no_group_misses_a_record_on_the_way_to_seedlog_or_back(kafka, seedlog, terminal):
    migration = Migration(kafka, seedlog, terminal)
    migration.fill_kafka()
    migration.set_up()
    migration.move_to_seedlog()
    migration.set_retention()
    migration.complicate_the_rollback()
    migration.move_back()
    migration.page.assert_all_taken()
