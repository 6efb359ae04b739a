"""A client that names no server in the TLS handshake, as Java does for a host without a dot, such as `seedlog`."""

import socket
import ssl
import struct
from pathlib import Path

from kube import get

# Metadata in version 1, with the correlation id 1, an empty client id and no topics.
METADATA_REQUEST = struct.pack(">ihhihi", 14, 3, 1, 1, 0, 0)


def brokers_without_server_name(service: str, certificates: Path) -> list[str]:
    """The sorted addresses that this client learns at the service."""
    context = ssl.create_default_context(cafile=certificates / "ca.pem")
    context.check_hostname = False
    context.load_cert_chain(certificates / "root-client.pem", certificates / "root-client-key.pem")
    address = get("service", service)["spec"]["clusterIP"], 8400

    with context.wrap_socket(socket.create_connection(address, timeout=5)) as tls, tls.makefile("rb") as response:

        def read(layout: str) -> tuple:
            size = struct.calcsize(layout)
            if len(data := response.read(size)) < size:
                raise ConnectionError("the node has closed the connection")
            return struct.unpack(layout, data)

        tls.sendall(METADATA_REQUEST)
        _, _, count = read(">iii")
        brokers = []
        for _ in range(count):
            _, host_length = read(">ih")
            host, port, rack_length = read(f">{host_length}sih")
            response.read(max(rack_length, 0))
            brokers.append(f"{host.decode()}:{port}")
        return sorted(brokers)
