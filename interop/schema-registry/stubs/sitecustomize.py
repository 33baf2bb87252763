"""Stands in for the modules that the suites import, but do not need with a registry that runs
already.
"""

import sys
from unittest.mock import MagicMock

# `trivup` downloads and starts Confluent's servers. `protopace` is Karapace's optional formatter,
# in Go.
for name in [
    "trivup",
    "trivup.clusters",
    "trivup.clusters.KafkaCluster",
    "karapace.core.protobuf.protopace.protopace",
]:
    sys.modules[name] = MagicMock()
sys.modules["karapace.version"] = MagicMock(__version__="0", version="0")
