"""The sizes of the two clusters."""

import dataclasses
import math
from typing import Self

PARTITIONS_PER_TOPIC = 10
QUIET_RECORDS_PER_SEGMENT = 100
OFFSETS_PER_GROUP = 100

# The records of the busy topic.
RECORD_BYTES = 1024
BATCH_RECORDS = 16


@dataclasses.dataclass(frozen=True)
class Shape:
    topics: int
    # Segments of 1 MiB, which only save disk space. The measurements add about a dozen of the default size.
    small_segments: int
    wide_producers: int = 0
    partitions_per_wide_producer: int = 0
    one_time_producers: int = 0
    abandoned_groups: int = 0
    members: int = 0
    subscribed_topics: int = 0

    def scaled(self, scale: float) -> Self:
        return Shape(**{name: math.ceil(count * scale) for name, count in dataclasses.asdict(self).items()})


REFERENCE = Shape(
    topics=2000,
    small_segments=990,
    wide_producers=250,
    partitions_per_wide_producer=1000,
    one_time_producers=50_000,
    abandoned_groups=5000,
    members=100,
    subscribed_topics=500,
)

# It has one quiet topic, so that reads of quiet partitions can be compared.
EMPTY = Shape(topics=1, small_segments=2)
