"""Runs a test with each of the three libraries."""

import functools

import client_aiokafka
import client_confluent
import client_python

CLIENTS = {"confluent-kafka": client_confluent, "kafka-python": client_python, "aiokafka": client_aiokafka}


def with_each_client(test):
    @functools.wraps(test)
    def run(self):
        for name, client in CLIENTS.items():
            with self.subTest(name):
                test(self, client)

    return run
