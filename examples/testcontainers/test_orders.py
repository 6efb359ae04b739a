import pytest
from confluent_kafka import Producer
from testcontainers.core.container import DockerContainer
from testcontainers.core.wait_strategies import LogMessageWaitStrategy


@pytest.fixture
def bootstrap_servers():
    container = DockerContainer("seedlog", command="dev --insecure --topic orders:6", ports=[8400])
    with container.waiting_for(LogMessageWaitStrategy("seedlog is ready")):
        address = f"{container.get_container_host_ip()}:{container.get_exposed_port(8400)}"
        assert container.exec(["/seedlog", "dev", "advertise", address]).exit_code == 0
        yield address


def test_writes_an_order(bootstrap_servers):
    errors = []
    producer = Producer({"bootstrap.servers": bootstrap_servers})
    producer.produce("orders", "paid", on_delivery=lambda error, _: errors.append(error))
    producer.flush(30)
    assert errors == [None]
