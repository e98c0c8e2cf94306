"""A missing frequent backup alerts within minutes, and nightly backups give no false alarm. Needs promtool."""
import bisect
import json
import shutil
from pathlib import Path

import pytest

import harness

RULES = Path(__file__).resolve().parents[2] / "docs/monitoring/alerts.yml"
MINUTE, HOUR, DAY = 60, 3600, 86400
SCRAPE = 30
EARLY, OLD = "MnemeFrequentBackupMissing", "MnemeBackupOld"
STOP = 2 * HOUR  # the time of the last frequent backup

pytestmark = pytest.mark.skipif(not shutil.which("promtool"), reason="Prometheus is missing; run script/bootstrap slow")


def every(period, begin, end, takes=5):
    """Backups as pairs of their end and their beginning."""
    return [(at + takes, at) for at in range(begin, end + 1, period)]


def by_hand(*times):
    return [(at + 5, at) for at in times]


def check(backups, silent_until, firing=(), silent=()):
    """No alert fires up to `silent_until`. `firing` and `silent` have later pairs of a time and an alert."""
    backups = sorted([(0, 0), *backups])
    ends = [end for end, _ in backups]
    last = max([silent_until, *(at for at, _ in (*firing, *silent))])
    values = " ".join(str(backups[bisect.bisect(ends, now) - 1][1]) for now in range(0, last + 1, SCRAPE))
    series = [{"series": f'mneme_last_backup_timestamp_seconds{{job="mneme", instance="n{n}"}}', "values": values}
              for n in (1, 2)]

    def count(selector, at, expected):
        return {"expr": f"count({selector})", "eval_time": f"{at}s",
                "exp_samples": [{"labels": "{}", "value": 1}] if expected else []}

    counts = [count(f'count_over_time(ALERTS{{alertstate="firing"}}[{silent_until}s])', silent_until, False)]
    counts += [count(f'ALERTS{{alertstate="firing", alertname="{alert}"}}', at, (at, alert) in firing)
               for at, alert in (*firing, *silent)]
    file = Path(harness.temporary_directory(), "test.yml")
    file.write_text(json.dumps({"rule_files": [str(RULES)], "evaluation_interval": f"{SCRAPE}s", "tests": [
        {"interval": f"{SCRAPE}s", "input_series": series, "promql_expr_test": counts}]}))
    done = harness.run(["promtool", "test", "rules", file], 300)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_early_alert_lasts_until_the_other_one_fires():
    check(every(MINUTE, MINUTE, STOP), STOP + 4 * MINUTE,
          firing=[(STOP + 6 * MINUTE, EARLY), (STOP + 26 * HOUR + 15 * MINUTE, EARLY),
                  (STOP + 26 * HOUR + 15 * MINUTE, OLD)])


def test_an_alert_fires_when_backups_of_every_quarter_of_an_hour_stop():
    check(every(15 * MINUTE, 15 * MINUTE, STOP), STOP + 30 * MINUTE, firing=[(STOP + 34 * MINUTE, EARLY)])


def test_the_alert_returns_when_backups_resume_and_soon_stop_again():
    check(every(MINUTE, MINUTE, STOP) + every(MINUTE, 3 * HOUR, 3 * HOUR + 5 * MINUTE), STOP,
          firing=[(3 * HOUR - MINUTE, EARLY), (3 * HOUR + 11 * MINUTE, EARLY)], silent=[(3 * HOUR + MINUTE, EARLY)])


def test_a_nightly_backup_does_not_hide_that_the_frequent_ones_have_stopped():
    check(every(MINUTE, MINUTE, STOP) + by_hand(4 * HOUR), STOP, firing=[(4 * HOUR + 6 * MINUTE, EARLY)])


@pytest.mark.parametrize("backups, silent_until", [
    pytest.param(every(5 * MINUTE, 5 * MINUTE, 3 * HOUR) + every(DAY, STOP, STOP, takes=41 * MINUTE), 3 * HOUR,
                 id="a slow nightly backup ends between frequent ones"),
    pytest.param(every(DAY, HOUR, DAY + HOUR) + by_hand(HOUR + 10 * MINUTE, 2 * HOUR + 20 * MINUTE)
                 + every(MINUTE, 9 * HOUR, 9 * HOUR + 30 * MINUTE), DAY + 3 * HOUR,
                 id="nightly backups, and some by hand"),
    pytest.param([(1, 1), *by_hand(10 * MINUTE)], 3 * HOUR, id="two backups by hand just after Prometheus has started"),
    pytest.param(every(HOUR, HOUR, 5 * HOUR), 6 * HOUR, id="hourly backups"),
    pytest.param([], 3 * HOUR, id="no backup so far"),
])
def test_there_is_no_false_alarm(backups, silent_until):
    check(backups, silent_until)
