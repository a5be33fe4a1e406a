"""A join server for LoRaWAN 1.0.x that demands a client certificate and a token.

It shares no code with Tern. Sources: pkg/joinserver/http_interop.go of
TheThingsNetwork/lorawan-stack, and LoRaWAN 1.0.4 section 6.2.

Usage: join_server.py FOLDER. The folder has ca.pem, js.pem and js.key. The program prints its port,
and appends each request to the file `requests`. The last byte of a DevEUI chooses the behaviour:
1 wraps the AppSKey for the application, 2 hangs, and 3 is unknown.
"""

import json
import ssl
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.cmac import CMAC
from cryptography.hazmat.primitives.keywrap import aes_key_wrap

FOLDER = sys.argv[1]
KEKS = {"ns": bytes([0x11] * 16), "app": bytes([0x22] * 16)}
used = set()


def mic(key, data):
    cmac = CMAC(algorithms.AES(key))
    cmac.update(data)
    return cmac.finalize()[:4]


def envelope(label, key):
    return {"KEKLabel": label, "AESKey": aes_key_wrap(KEKS[label], key).hex().upper()}


def join(request):
    """Returns the result code, and the other fields of the answer."""
    frame = bytes.fromhex(request["PHYPayload"])
    device, dev_nonce = frame[9], frame[17:19]
    key = bytes([0, 0, 0, device] + [0x5A] * 12)
    if device == 2:
        time.sleep(60)
    if device >= 3:
        return "UnknownDevEUI", {}
    if mic(key, frame[:-4]) != frame[-4:]:
        return "MICFailed", {}
    if frame in used:
        return "FrameReplayed", {}
    used.add(frame)
    nonce_and_net_id = len(used).to_bytes(3, "little") + bytes.fromhex(request["SenderID"])[::-1]
    accept = b"\x20" + nonce_and_net_id + bytes.fromhex(request["DevAddr"])[::-1]
    accept += bytes.fromhex(request["DLSettings"]) + bytes([request["RxDelay"]])
    accept += bytes.fromhex(request.get("CFList", ""))
    aes = Cipher(algorithms.AES(key), modes.ECB())

    def derive(kind):
        return aes.encryptor().update(bytes([kind]) + nonce_and_net_id + dev_nonce + bytes(7))

    return "Success", {
        "PHYPayload": "20" + aes.decryptor().update(accept[1:] + mic(key, accept)).hex().upper(),
        "Lifetime": 0,
        "SessionKeyID": f"{len(used):032X}",
        "NwkSKey": envelope("ns", derive(1)),
        "AppSKey": envelope("app" if device == 1 else "ns", derive(2)),
    }


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.headers["Authorization"] != "Bearer secret":
            return self.send_error(401)
        with open(f"{FOLDER}/requests", "a") as file:
            file.write(json.dumps(request) + "\n")
        code, answer = join(request)
        answer.update(
            ProtocolVersion=request["ProtocolVersion"],
            TransactionID=request["TransactionID"],
            MessageType="JoinAns",
            SenderID=request["ReceiverID"].upper(),
            ReceiverID=request["SenderID"].upper(),
            Result={"ResultCode": code},
        )
        body = json.dumps(answer).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=f"{FOLDER}/ca.pem")
tls.verify_mode = ssl.CERT_REQUIRED
tls.load_cert_chain(f"{FOLDER}/js.pem", f"{FOLDER}/js.key")
server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
server.socket = tls.wrap_socket(server.socket, server_side=True)
print(server.server_address[1], flush=True)
server.serve_forever()
