"""A proxy in front of PostgreSQL that records the statements it forwards, and can delay them."""

import asyncio
from contextlib import contextmanager, suppress
from urllib.parse import urlsplit

from tests.support.system.tcp_proxy import HOST, TcpProxy


class SqlProxy(TcpProxy):
    """Reads the client's side of the wire protocol, so BEGIN, COMMIT and savepoints are recorded too."""

    def __init__(self, database_url, delay_s=0.0):
        parts = urlsplit(database_url)
        super().__init__(parts.port)
        self.delay_s = delay_s
        self.statements = []
        self.round_trips = 0
        address = f"{parts.netloc.rpartition('@')[0]}@{HOST}:{self.port}"
        self.database_url = parts._replace(netloc=address, query="sslmode=disable&gssencmode=disable").geturl()

    async def pump_requests(self, reader, writer):
        buffer, prepared, bound = b"\0", {}, ""  # The start-up message has no type byte.
        with suppress(OSError):
            while data := await reader.read(65536):
                buffer += data
                while len(buffer) >= 5 and len(buffer) >= (end := 1 + int.from_bytes(buffer[1:5])):
                    kind, fields, buffer = buffer[:1], buffer[5:end].split(b"\0", 2), buffer[end:]
                    self.round_trips += kind in (b"Q", b"S")
                    if kind == b"Q":
                        self.statements += [text for text in fields[0].decode().split(";") if text.strip()]
                    elif kind == b"P":
                        prepared[fields[0]] = fields[1].decode()
                    elif kind == b"B":
                        bound = prepared[fields[1]]
                    elif kind == b"E":
                        self.statements.append(bound)
                await asyncio.sleep(self.delay_s)
                writer.write(data)
                await writer.drain()
        writer.transport.abort()


@contextmanager
def sql_proxy(database_url, delay_s=0.0):
    proxy = SqlProxy(database_url, delay_s)
    proxy.resume()
    try:
        yield proxy
    finally:
        proxy.stop()
