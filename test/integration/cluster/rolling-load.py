"""Calls a cluster over gRPC until standard input ends, and prints the number of successful calls and the errors of the others.

Usage: rolling-load.py HOST:PORT,HOST:PORT,...
"""
import json
import sys
import threading

import grpc

service_config = {
    "loadBalancingConfig": [{"round_robin": {}}],
    "methodConfig": [
        {
            "name": [{}],
            "retryPolicy": {
                "maxAttempts": 5,
                "initialBackoff": "0.05s",
                "maxBackoff": "1s",
                "backoffMultiplier": 2,
                "retryableStatusCodes": ["UNAVAILABLE"],
            },
        }
    ],
}
channel = grpc.insecure_channel(
    "ipv4:" + sys.argv[1], options=[("grpc.service_config", json.dumps(service_config)), ("grpc.enable_retries", 1)]
)
done = threading.Event()
lock = threading.Lock()
count = 0
errors = []


def load(number):
    global count
    # Encoded messages of pb.Cache: field 1 is the key, field 2 the value.
    key = b"python%d" % number
    set_call = channel.unary_unary("/pb.Cache/Set")
    get_call = channel.unary_unary("/pb.Cache/Get")
    while not done.is_set():
        try:
            set_call(b"\x0a%c%s\x12\x01v" % (len(key), key), timeout=20)
            get_call(b"\x0a%c%s" % (len(key), key), timeout=20)
            with lock:
                count += 2
                if count % 100 == 0:
                    print(json.dumps({"count": count}), flush=True)
        except grpc.RpcError as error:
            with lock:
                errors.append("%s: %s" % (error.code(), error.details()))


threads = [threading.Thread(target=load, args=(number,)) for number in range(8)]
for thread in threads:
    thread.start()
sys.stdin.read()
done.set()
for thread in threads:
    thread.join()
print(json.dumps({"count": count, "errors": errors}), flush=True)
