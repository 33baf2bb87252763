"""The command for --drive: posts orders, and prints the id of each one that was accepted."""

import http.client
import json
import os
import time
import uuid

while True:
    order_id = str(uuid.uuid4())
    try:
        connection = http.client.HTTPConnection("127.0.0.1", int(os.environ["PORT"]), timeout=10)
        connection.request("POST", "/orders", json.dumps({"id": order_id}))
        if connection.getresponse().status == 200:
            print(order_id, flush=True)
    except (OSError, http.client.HTTPException):
        pass
    time.sleep(0.2)
