"""What the generators of all formats share."""

import random
import struct
from dataclasses import dataclass


@dataclass(frozen=True)
class Sample:
    """A record in Confluent's wire format, and the value that seedlog must show for it."""

    schema: str
    payload: bytes
    expected: object


def integer(rng: random.Random, bits: int, is_signed: bool = True) -> int:
    low, high = (-(1 << (bits - 1)), (1 << (bits - 1)) - 1) if is_signed else (0, (1 << bits) - 1)
    return rng.choice([low, high, 0, rng.randint(max(low, -200), 200), rng.randint(low, high)])


def real(rng: random.Random) -> float:
    """A number that 32 bits represent exactly."""
    return as_float32(rng.choice([0.0, 0.1, -1e30, 1e-30, rng.uniform(-1e6, 1e6)]))


def as_float32(number: float) -> float:
    return struct.unpack("f", struct.pack("f", number))[0]


def text(rng: random.Random) -> str:
    return "".join(rng.choices('ab "\\\n\0{[,ü€😀', k=rng.randrange(6)))
