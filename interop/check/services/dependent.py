"""Services with a PostgreSQL, a Redis or an HTTP API. Each mistake is followed by its corrected
twin.

The argument names one; ../run.py has the tables, and the fault that must find the mistake.
"""

import contextlib
import itertools
import json
import os
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import psycopg2

from shop import Writer, batches, commit, crash, main, order, polls, stopping, subscribe

INSERT = "insert into invoices values (%(id)s, %(amount)s) on conflict do nothing"
MARK = "insert into inbox values (%(id)s) on conflict do nothing"
ADD = (
    "insert into balances values (%(customer)s, %(amount)s) "
    "on conflict (customer) do update set total = balances.total + excluded.total"
)


class Database:
    """Connects when it is needed, and again after an error. Each statement is a transaction, unless
    the service begins one.
    """

    connection = None

    def execute(self, statement, values=None):
        """Returns the number of rows that were changed."""
        try:
            if not self.connection:
                self.connection = psycopg2.connect(os.environ["DATABASE_URL"])
                self.connection.autocommit = True
            cursor = self.connection.cursor()
            cursor.execute(statement, values)
            return cursor.rowcount
        except psycopg2.Error:
            self.connection = None
            raise


def handle_each(handle):
    consumer = subscribe()
    for batch in batches(consumer):
        for record in batch:
            handle(order(record))
        commit(consumer)


def retry(work, errors=psycopg2.Error, attempts=None):
    """Tries for ever, unless the attempts are limited."""
    for _ in range(attempts) if attempts else itertools.count():
        try:
            return work()
        except errors as error:
            print("failed:", str(error).splitlines()[0], flush=True)
            if stopping.wait(0.2):
                crash("stopped while retrying")


def swallows_database_errors():
    db = Database()

    def handle(order):
        try:
            db.execute(INSERT, order)
        except psycopg2.Error as error:
            print("cannot store the order:", error, flush=True)

    handle_each(handle)


def retries_database_errors():
    db = Database()
    handle_each(lambda order: retry(lambda: db.execute(INSERT, order)))


def exits_at_database_error():
    db = Database()
    db.execute("select 1")
    handle_each(lambda order: db.execute(INSERT, order))


def stops_at_database_error():
    """Its loop ends, but its process stays alive. It loses nothing, but does no more work until an
    operator restarts it.
    """
    db, consumer = Database(), subscribe()
    with contextlib.suppress(psycopg2.Error):
        for batch in batches(consumer):
            for record in batch:
                db.execute(INSERT, order(record))
            commit(consumer)
    stopping.wait()


def stores_only_at_shutdown_after_error():
    """After an error, it goes on reading, but keeps all orders in memory until SIGTERM."""
    db, consumer, waiting = Database(), subscribe(), []
    for batch in batches(consumer):
        if waiting:
            waiting.extend(batch)
            continue
        try:
            for record in batch:
                db.execute(INSERT, order(record))
            commit(consumer)
        except psycopg2.Error:
            waiting.extend(batch)

    for record in waiting:
        db.execute(INSERT, order(record))


def retries_on_dead_connection():
    connection = psycopg2.connect(os.environ["DATABASE_URL"])
    connection.autocommit = True
    handle_each(lambda order: retry(lambda: connection.cursor().execute(INSERT, order)))


def skips_after_three_retries():
    db = Database()
    handle_each(lambda order: retry(lambda: db.execute(INSERT, order), attempts=4))


def skips_after_ten_failed_statements():
    """Waits for a connection for as long as it takes, as a pool does, but gives a statement only
    ten attempts.
    """
    db = Database()

    def insert(order):
        retry(lambda: db.execute(INSERT, order), psycopg2.OperationalError)

    handle_each(lambda order: retry(lambda: insert(order), attempts=10))


def parks_after_three_retries():
    db, letters = Database(), Writer()

    def handle(order):
        if retry(lambda: db.execute(INSERT, order), attempts=4) is None:
            letters.send(str(order["id"]), json.dumps(order), "dead-letters")
            letters.flush()

    handle_each(handle)


def insert_in_batches(retries_full_batches):
    """Stores 50 orders at a time, or fewer after half a second, and then commits."""
    db, consumer, waiting, opened_at = Database(), subscribe(), [], 0
    statement = (
        "insert into invoices select id, amount from json_to_recordset(%s) "
        "as rows (id text, amount int) on conflict do nothing"
    )

    def flush(attempts):
        retry(lambda: db.execute(statement, [json.dumps(waiting)]), attempts=attempts)
        waiting.clear()
        commit(consumer)

    for batch in polls(consumer, 50):
        opened_at = opened_at if waiting else time.monotonic()
        waiting.extend(map(order, batch))
        if len(waiting) >= 50:
            flush(attempts=None if retries_full_batches else 1)
        elif waiting and time.monotonic() - opened_at > 0.5:
            flush(attempts=None)


def drops_full_batches():
    insert_in_batches(retries_full_batches=False)


def retries_full_batches():
    insert_in_batches(retries_full_batches=True)


def queue_retries(commits_queued_orders):
    """Keeps the orders that it cannot store in memory, and tries them again at each poll."""
    db, consumer, queue, has_news = Database(), subscribe(), [], False
    for batch in polls(consumer):
        queue.extend(map(order, batch))
        has_news = has_news or bool(batch)
        with contextlib.suppress(psycopg2.Error):
            while queue:
                db.execute(INSERT, queue[0])
                queue.pop(0)
        if has_news and (commits_queued_orders or not queue):
            commit(consumer)
            has_news = False


def commits_queued_retries():
    queue_retries(commits_queued_orders=True)


def commits_after_queued_retries():
    queue_retries(commits_queued_orders=False)


def commits_when_stopped():
    """Retries until it gets SIGTERM, and then commits its batch all the same."""
    db = Database()

    def handle(order):
        while True:
            with contextlib.suppress(psycopg2.Error):
                return db.execute(INSERT, order)
            if stopping.wait(0.2):
                return None

    handle_each(handle)


def invoices_without_receipt():
    """Writes each order with a random receipt, which is null if the database has failed."""
    db, consumer, writer = Database(), subscribe(), Writer()
    for batch in batches(consumer):
        for record in batch:
            receipt = None
            with contextlib.suppress(psycopg2.Error):
                db.execute(INSERT, order(record))
                receipt = str(uuid.uuid4())
            writer.send(record.key(), json.dumps({"id": order(record)["id"], "receipt": receipt}))
        writer.flush()
        commit(consumer)


def number_orders(worker_of):
    """Stores each order with its position among those of its customer. Four threads share the
    records of a poll.
    """
    databases = [Database() for _ in range(4)]
    statement = (
        "insert into positions select %(id)s, %(customer)s, count(*) "
        "from positions where customer = %(customer)s on conflict do nothing"
    )

    def work(number, batch):
        for record in batch:
            if worker_of(record) % len(databases) == number:
                retry(lambda record=record: databases[number].execute(statement, order(record)))

    consumer = subscribe()
    with ThreadPoolExecutor(len(databases)) as pool:
        for batch in batches(consumer):
            list(pool.map(work, range(len(databases)), itertools.repeat(batch)))
            commit(consumer)


def shares_keys_between_workers():
    number_orders(worker_of=lambda record: record.offset())


def gives_each_key_one_worker():
    number_orders(worker_of=lambda record: sum(record.key()))


def pay_each(key_of_attempt, checks_status=True):
    import http.client

    api = http.client.HTTPConnection(os.environ["PAYMENTS"], timeout=60)

    def pay(order, attempt):
        try:
            api.request(
                "POST",
                os.environ["ACCOUNT"],
                json.dumps(order),
                {"Idempotency-Key": key_of_attempt(order, attempt)},
            )
            response = api.getresponse()
            response.read()
        except (OSError, http.client.HTTPException) as error:
            api.close()
            raise OSError(repr(error)) from error
        if response.status >= 500:
            print("the status is", response.status, flush=True)
            if checks_status:
                raise OSError("the payment has failed")

    def handle(order):
        attempts = itertools.count()
        retry(lambda: pay(order, next(attempts)), OSError)

    handle_each(handle)


def pays_again_with_new_key():
    """The first attempt has a stable key, so a crash does no harm. Only a retry does."""
    pay_each(lambda order, attempt: f"order-{order['id']}" if attempt == 0 else str(uuid.uuid4()))


def pays_again_with_same_key():
    pay_each(lambda order, _: f"order-{order['id']}")


def only_logs_error_status():
    pay_each(lambda order, _: f"order-{order['id']}", checks_status=False)


def connect_to_redis():
    import redis

    return redis.Redis.from_url(os.environ["REDIS_URL"])


def marks_in_redis_before_work():
    db, cache = Database(), connect_to_redis()

    def handle(order):
        if cache.set(f"done:{order['id']}", 1, nx=True):
            retry(lambda: db.execute(INSERT, order))

    handle_each(handle)


def marks_in_redis_after_work():
    db, cache = Database(), connect_to_redis()

    def handle(order):
        if not cache.exists(f"done:{order['id']}"):
            retry(lambda: db.execute(INSERT, order))
            cache.set(f"done:{order['id']}", 1)

    handle_each(handle)


def uses_two_transactions():
    db = Database()
    handle_each(lambda order: db.execute(MARK, order) and db.execute(ADD, order))


def uses_one_transaction():
    db = Database()

    def add(order):
        db.execute("begin")
        if db.execute(MARK, order):
            db.execute(ADD, order)
        db.execute("commit")

    handle_each(lambda order: retry(lambda: add(order)))


main(globals())
