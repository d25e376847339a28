import sys

from skein_mesh import Client

with Client(sys.argv[1]) as client:
    client.publish("room:1", "message", {"text": "Hello"})
