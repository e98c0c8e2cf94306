"""Settings for tests of commands and reports, which need a run but do not judge the store."""

# A short duration alone does not make a run cheap: audits, drills and large clusters take most of the time.
LIGHT = ["nodes=3", "shards=1", "splits=0", "reshards=0", "applications=0", "backups=0", "recoveries=0",
         "space_drills=0", "tamperings=0", "intrusions=0", "audit_views=0", "audit_operations=0"]
# Arguments for a run with faults and some thousand events.
SMALL = ["--set", "duration=2000", "operations=100", "audit=reads", *LIGHT]
# The same with so little time to heal that nearly half of the seeds fail.
FAILING = [*SMALL, "heal_timeout=1000", "rots=5"]
