"""Makes full TLS handshakes at a fixed rate, one after the other, and prints their number."""

import socket
import ssl
import sys
import time


def main(port: str, certificate: str, per_second: str, seconds: str) -> None:
    context = ssl.create_default_context(cafile=certificate)
    began = time.monotonic()
    count = 0
    while time.monotonic() < began + float(seconds):
        connection = socket.create_connection(("127.0.0.1", int(port)), timeout=60)
        context.wrap_socket(connection, server_hostname="localhost").close()
        count += 1
        time.sleep(max(0, began + count / int(per_second) - time.monotonic()))
    print(count)


if __name__ == "__main__":
    main(*sys.argv[1:])
