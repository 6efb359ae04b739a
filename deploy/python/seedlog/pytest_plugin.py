"""The fixture `seedlog_broker`. pytest loads this module when the package is installed."""

from collections.abc import Iterator

import pytest

from seedlog import Broker, dev


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "seedlog(*options): the options of `seedlog dev` for the fixture seedlog_broker")


@pytest.fixture
def seedlog_broker(request: pytest.FixtureRequest) -> Iterator[Broker]:
    """A new broker for this test. `@pytest.mark.seedlog("--topic=orders:6")` gives it options."""
    marker = request.node.get_closest_marker("seedlog")
    with dev(*(marker.args if marker else ())) as broker:
        yield broker
