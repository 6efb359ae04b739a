"""Input for the stream processors, together with the results that they must compute from it.

New input builds on old input, so an application that loses state gets it wrong.
"""

import abc
import random
import time
from collections import Counter

from applications.reference_client import ReferenceClient
from applications.waiting import eventually_equal

WINDOW_MS = 10_000


class Workload(abc.ABC):
    inputs: list[str]
    output: str

    def __init__(self, client: ReferenceClient):
        self.client = client
        self.random = random.Random(0)
        self.an_hour_ago = int(time.time() - 3600) * 1000

        for topic in [*self.inputs, self.output]:
            client.create_topic(topic)

    @abc.abstractmethod
    def write(self) -> None:
        """Sends some more input."""

    @abc.abstractmethod
    def expected(self) -> dict:
        """The latest value of each key in the output topic, once all input is processed."""

    def check(self) -> None:
        self.client.flush()
        expected = {key: str(value) for key, value in self.expected().items()}
        assert expected
        eventually_equal(f"the results in {self.output}", lambda: self.client.table(self.output), expected)


class WordCount(Workload):
    inputs = ["lines"]
    output = "word-counts"

    def __init__(self, client: ReferenceClient):
        super().__init__(client)
        self.counts = Counter()

    def write(self) -> None:
        words = [f"word-{self.random.randrange(50)}" for _ in range(10)]
        self.client.send("lines", words[0], " ".join(words))
        self.counts.update(words)

    def expected(self) -> dict:
        return self.counts


class WindowedCount(Workload):
    """Clicks arrive out of order, with timestamps that span one minute."""

    inputs = ["clicks"]
    output = "click-counts"

    def __init__(self, client: ReferenceClient):
        super().__init__(client)
        self.counts = Counter()

    def write(self) -> None:
        page = f"page-{self.random.randrange(5)}"
        timestamp = self.an_hour_ago + self.random.randrange(60_000)
        self.client.send("clicks", page, "click", timestamp=timestamp)
        self.counts[f"{page}@{timestamp - timestamp % WINDOW_MS}"] += 1

    def expected(self) -> dict:
        return self.counts


class ForeignKeyJoin(Workload):
    """Customers move, and orders are placed, reassigned and deleted."""

    inputs = ["orders", "customers"]
    output = "order-addresses"

    def __init__(self, client: ReferenceClient):
        super().__init__(client)
        self.addresses: dict[str, str] = {}
        self.orders: dict[str, str | None] = {}

    def write(self) -> None:
        customer = f"customer-{self.random.randrange(10)}"
        self.addresses[customer] = f"{self.random.randrange(1_000_000)} Main Street"
        self.client.send("customers", customer, self.addresses[customer])

        order = f"order-{self.random.randrange(200)}"
        self.orders[order] = self.random.choice([*self.addresses, None])
        self.client.send("orders", order, self.orders[order])

    def expected(self) -> dict:
        return {order: self.addresses[customer] for order, customer in self.orders.items() if customer}


class VersionedJoin(Workload):
    """Exchange rates change. Each check then sends one payment for each rate that was ever valid."""

    inputs = ["rates", "payments"]
    output = "payment-rates"

    def __init__(self, client: ReferenceClient):
        super().__init__(client)
        client.create_topic("current-rates")
        # The rate N is set at second N, for the currency at index N of this list.
        self.currencies: list[str] = []
        self.payments: dict[str, int] = {}

    def write(self) -> None:
        rate = len(self.currencies)
        currency = f"currency-{self.random.randrange(5)}"
        self.client.send("rates", currency, str(rate), timestamp=self.an_hour_ago + 1000 * rate)
        self.currencies.append(currency)

    def check(self) -> None:
        # A payment must not overtake its rate.
        latest = {currency: str(rate) for rate, currency in enumerate(self.currencies)}
        eventually_equal("the current rates", lambda: self.client.table("current-rates"), latest)

        for rate, currency in enumerate(self.currencies):
            payment = f"payment-{len(self.payments)}"
            self.client.send("payments", currency, payment, timestamp=self.an_hour_ago + 1000 * rate + 500)
            self.payments[payment] = rate
        super().check()

    def expected(self) -> dict:
        return self.payments


def write_all(workloads: list[Workload], rounds: int = 1) -> None:
    for _ in range(rounds):
        for workload in workloads:
            workload.write()

    # Waiting for acknowledgements keeps a slow machine from falling further and further behind.
    workloads[0].client.flush()


def check_all(workloads: list[Workload]) -> None:
    for workload in workloads:
        workload.check()
