import os

from quixstreams import Application

app = Application(broker_address=os.environ["KAFKA_BOOTSTRAP_SERVERS"], consumer_group="copy")
app.dataframe(app.topic("orders")).to_topic(app.topic("invoices"))
app.run()
