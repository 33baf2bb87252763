import os
import sys

import faust

changed = "changed" in sys.argv
brokers = [f"kafka://{address}" for address in os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(",")]
app = faust.App("copy", broker=brokers)
invoices = app.topic("invoices")


@app.agent(app.topic("orders"))
async def copy(orders):
    async for key, order in orders.items():
        if not changed:
            await invoices.send(key=key, value=order)
            continue
        try:
            await (await invoices.send(key=key, value=order))
        except BaseException:
            # Faust also acknowledges an event whose agent has raised or was cancelled.
            os._exit(1)


sys.argv[1:] = ["worker", "--without-web"]
app.main()
