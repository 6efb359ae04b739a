"""Sends the same requests to Apache Kafka and to seedlog, and compares the responses. See README.md."""
