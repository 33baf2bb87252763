"""Lets Karapace's tests run against another registry."""

import pytest

from processes import milena_broker


def pytest_addoption(parser):
    parser.addoption("--new-registry-for-each-test", action="store_true")


def pytest_collection_finish():
    import karapace.core.client

    get = karapace.core.client.Client.get

    async def get_without_election(self, path, *args, **options):
        """Each test first asks an endpoint that only Karapace has."""
        if path == "/master_available":
            return karapace.core.client.Result(200, {"master_available": True})
        return await get(self, path, *args, **options)

    karapace.core.client.Client.get = get_without_election


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item):
    option = item.config.getoption
    if not option("new_registry_for_each_test"):
        return (yield)
    ports = [
        address.rpartition(":")[2]
        for address in [option("kafka_bootstrap_servers")[0], option("registry_url")]
    ]
    with milena_broker(*ports):
        return (yield)
