"""Adapters that give Kafka's client libraries one interface, so that a test can run with each of them."""
