"""Record batches, valid and invalid."""

import hashlib
import struct
import time
from dataclasses import dataclass, field

from kafka.record import MemoryRecords
from kafka.record.default_records import DefaultRecordBatchBuilder
from kafka.record.util import calc_crc32c

HOUR_MS = 3_600_000

# The default timestamp. It is recent, so that Kafka's retention does not delete the records.
BASE_TIME = int(time.time()) * 1000 - HOUR_MS

CODECS = {"none": 0, "gzip": 1, "snappy": 2, "lz4": 3, "zstd": 4}

# Bits of the header field `attributes`.
LOG_APPEND_TIME = 0x08
TRANSACTIONAL = 0x10
CONTROL = 0x20

HEADER = DefaultRecordBatchBuilder.HEADER_STRUCT
HEADER_FIELDS = (
    "base_offset length leader_epoch magic crc attributes last_offset_delta first_timestamp max_timestamp "
    "producer_id producer_epoch base_sequence records_count"
).split()


@dataclass
class Record:
    value: bytes | None = b"value"
    key: bytes | None = b"key"
    timestamp: int = BASE_TIME
    headers: list[tuple[str, bytes | None]] = field(default_factory=list)


def batch(*records: Record, codec: str = "none", **header_fields: int) -> bytes:
    """Encodes the records, or one default record. `header_fields` replace the correct values."""
    builder = DefaultRecordBatchBuilder(
        magic=2,
        compression_type=CODECS[codec],
        is_transactional=False,
        producer_id=-1,
        producer_epoch=-1,
        base_sequence=-1,
        batch_size=1 << 30,
    )
    for offset, record in enumerate(records or [Record()]):
        builder.append(offset, record.timestamp, record.key, record.value, record.headers)
    data = builder.build()

    header = dict(zip(HEADER_FIELDS, HEADER.unpack_from(data), strict=True))
    assert header["attributes"] == CODECS[codec], "the records are too small to be compressed"
    HEADER.pack_into(data, 0, *(header | header_fields).values())

    if "crc" not in header_fields:
        struct.pack_into(">I", data, builder.CRC_OFFSET, calc_crc32c(data[builder.ATTRIBUTES_OFFSET :]))
    return bytes(data)


def decode(data: bytes) -> list[dict]:
    """Decodes the batches of a Fetch response. Like any consumer, it ignores an incomplete batch at the end."""
    batches = []
    for encoded in iter(MemoryRecords(bytes(data)).next_batch, None):
        decoded = {name: getattr(encoded, name) for name in HEADER_FIELDS if name not in ("length", "crc")}
        decoded["size"] = encoded.size_in_bytes
        decoded["crc_is_valid"] = encoded.validate_crc()
        decoded["contents"] = [decode_record(record) for record in encoded]
        batches.append(decoded)
    return batches


def decode_record(record) -> dict:
    is_long = record.value is not None and len(record.value) > 64
    return {
        "offset": record.offset,
        "timestamp": record.timestamp,
        "key": record.key,
        "value": hashlib.sha256(record.value).hexdigest() if is_long else record.value,
        "headers": record.headers,
    }
