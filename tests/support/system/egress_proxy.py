"""An HTTP proxy on loopback. It looks up no names: every destination is one loopback port."""

import select
import socket
import ssl

from tests.support.system.raw_server import PIECE_BYTES, Conversation, RawServer, Received


def egress_proxy(port: int, tls: ssl.SSLContext | None = None, **others: int) -> RawServer:
    """Tunnel to `port`, or to the port in `others` for the host's first label. `requests` has each CONNECT."""

    def tunnel(conversation: Conversation) -> None:
        request: Received = conversation.read()
        with socket.create_connection(("127.0.0.1", others.get(request.target.partition(".")[0], port))) as server:
            conversation.send(b"HTTP/1.1 200 Connection established\r\n\r\n")
            _relay(conversation, server)

    return RawServer(tunnel, tls=tls)


def _relay(conversation: Conversation, server: socket.socket) -> None:
    peers = {conversation.sock: server, server: conversation.sock}
    while not conversation.closing.is_set():
        for source in select.select(list(peers), [], [], 0.05)[0]:
            if not (piece := source.recv(PIECE_BYTES)):
                return
            peers[source].sendall(piece)
