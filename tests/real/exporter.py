"""Scrapes a node and a redis-server with prometheus-redis-exporter, after the same commands, and compares the results.
"""

import http.client
import re
import shutil

import pytest

import harness
from harness import Connection

EXPORTER = "prometheus-redis-exporter"
LEAST_METRICS = 70
COMMANDS = [
    "CONFIG RESETSTAT", "CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 5 latency-monitor-threshold 1",
    "SET k v EX 1000", "GET k", "GET missing", "INCR k", "MULTI", "INCR n", "EXEC",
]
EQUAL = [
    "up", 'commands_total{cmd="incr"}', 'commands_total{cmd="exec"}', 'commands_failed_calls_total{cmd="incr"}',
    'db_keys{db="db0"}', 'db_keys_expiring{db="db0"}', "keyspace_hits_total", "keyspace_misses_total", "slowlog_length",
]
POSITIVE = [
    "cpu_user_seconds_total", "memory_used_rss_bytes", "net_input_bytes_total", "net_output_bytes_total",
    'commands_duration_seconds_total{cmd="set"}', 'latency_spike_duration_seconds{event_name="command"}',
]


def scrape(port, directory):
    """Returns the names of the metrics, and the value of each series."""
    connection = Connection(port)
    for command in COMMANDS:
        connection.ask(*command.split())
    connection.ask("EVAL", "for i = 1, 5000000 do end", 0)
    web = harness.free_ports(1)[0]
    harness.start([EXPORTER, "-redis.addr", f"redis://127.0.0.1:{port}", "-web.listen-address", f"127.0.0.1:{web}"],
                  f"{directory}/exporter.log")
    harness.wait_until(lambda: harness.listens(web), 20, "the exporter listens")
    client = http.client.HTTPConnection("127.0.0.1", web, timeout=30)
    client.request("GET", "/metrics")
    text = client.getresponse().read().decode()
    values = {series: float(value) for series, value in re.findall(r"^redis_(.*) (\S+)$", text, re.MULTILINE)}
    return set(re.findall(r"# TYPE redis_(\S+)", text)), values


@pytest.mark.skipif(not shutil.which(EXPORTER), reason=f"{EXPORTER} is not installed")
def test_the_exporter_reads_a_node_as_it_reads_redis(directory, start_node, start_redis):
    node = start_node()
    names, values = scrape(node.port, directory)
    redis_names, redis_values = scrape(start_redis().port, directory)
    print(f"  {len(names)} metrics, and {len(redis_names)} from Redis", flush=True)
    assert len(names) >= LEAST_METRICS, f"there are at least {LEAST_METRICS} metrics"
    for series in EQUAL:
        assert values.get(series) == redis_values[series], f"{series} is as in Redis, not {values.get(series)}"
    for series in POSITIVE:
        assert values.get(series, 0) > 0, f"{series} is above 0"
    assert values["process_id"] == node.process.pid, "process_id is that of the node"
