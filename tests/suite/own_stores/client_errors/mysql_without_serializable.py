"""Speaks enough of MySQL's protocol to accept every statement but one: like TiDB, it has no SERIALIZABLE.

Prints its port.
"""

import socketserver
import struct

OK, EOF = b"\0\0\0\2\0\0\0", b"\xfe\0\0\2\0"
GREETING = b"\n8.0.11\0\1\0\0\0aaaaaaaa\0" + struct.pack("<HBHHB10x", 0xA20F, 45, 2, 0xF, 21) + b"b" * 12
COLUMN_TYPE = b"\0\x0c" + struct.pack("<HIBHB2x", 63, 20, 8, 0, 0)


def text(value):
    return bytes([len(value)]) + value


class Handler(socketserver.StreamRequestHandler):
    def put(self, *packets):
        for packet in packets:
            self.sequence += 1
            self.wfile.write(struct.pack("<I", len(packet) | self.sequence << 24) + packet)

    def get(self):
        head = self.rfile.read(4)
        self.sequence = head[3] if head else 0
        return self.rfile.read(int.from_bytes(head[:3], "little"))

    def handle(self):
        self.sequence = -1
        self.put(GREETING + b"\0mysql_native_password\0")
        if self.get():
            self.put(OK)
        while (query := self.get()) and query[0] != 1:
            if b"SERIALIZABLE" in query:
                self.put(b"\xff" + struct.pack("<H", 8048) + b"#HY000this server lacks the isolation level")
            elif b"@@" in query:
                names = query.split(None, 1)[1].split(b",")
                columns = [text(b"def") + bytes(3) + text(name) + COLUMN_TYPE for name in names]
                self.put(bytes([len(names)]), *columns, EOF, text(b"1000000") * len(names), EOF)
            else:
                self.put(OK)


server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)
server.handle_error = lambda *_: None  # Clients reset their connections.
print(server.server_address[1], flush=True)
server.serve_forever()
