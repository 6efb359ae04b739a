"""Makes the call that each line of stdin names, and then prints the line. Arguments: BROKERS TRANSACTIONAL_ID."""

import sys

from confluent_kafka import Producer

producer = Producer({"bootstrap.servers": sys.argv[1], "transactional.id": sys.argv[2]})

for line in sys.stdin:
    match line.split():
        case ["init"]:
            producer.init_transactions()
        case ["begin"]:
            producer.begin_transaction()
        case ["send", topic, value]:
            producer.produce(topic, value)
            producer.flush()
        case ["commit"]:
            producer.commit_transaction()
        case ["abort"]:
            producer.abort_transaction()
        case _:
            raise ValueError(line)
    print(line, end="", flush=True)
