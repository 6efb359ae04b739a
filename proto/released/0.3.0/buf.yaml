# Only so that buf takes it for something of its own.
version: v2
