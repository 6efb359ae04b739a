"""Counts words, and clicks per window, with Quix Streams. Arguments: BROKERS STATE_DIRECTORY [OPTIONS_AS_JSON]."""

import json
import sys
from datetime import timedelta

from quixstreams import Application, State
from quixstreams.models import Serializer

options = json.loads(sys.argv[3]) if sys.argv[3:] else {}
# By default, a new application would skip the input that was written while it started.
options["auto_offset_reset"] = "earliest"
application = Application(sys.argv[1], consumer_group="shop", state_dir=sys.argv[2], **options)


class CountSerializer(Serializer):
    def __call__(self, window: dict, ctx) -> str:
        return str(window["value"])


def topic(name: str):
    return application.topic(name, key_deserializer="str", value_deserializer="str", key_serializer="str")


def count(word: str, state: State) -> int:
    total = state.get("total", 0) + 1
    state.set("total", total)
    return total


words = application.dataframe(topic("lines")).apply(str.split, expand=True)
words = words.group_by(lambda word: word, name="words")
words.apply(count, stateful=True).to_topic(topic("word-counts"))

clicks = application.dataframe(topic("clicks"))
windows = clicks.tumbling_window(timedelta(seconds=10), grace_ms=timedelta(days=1)).count().current()
windows = windows.apply(lambda window, page, *_: window | {"page": page}, metadata=True)
counts = application.topic("click-counts", key_serializer="str", value_serializer=CountSerializer())
windows.to_topic(counts, key=lambda window: f"{window['page']}@{window['start']}")

application.run()
