"""django-redis in database 1: the cache, counters, patterns, locks and sessions."""

import common
from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import caches

locations = {"default": common.URL + "/1", "other": common.OTHER_URL + "/1", "apart": common.URL + "/2"}
settings.configure(SECRET_KEY="test", CACHES={
    name: {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url} for name, url in locations.items()})
cache, other, apart = (caches[name] for name in locations)

pages = {f"page:{n}": {"number": n} for n in range(50)}
cache.set_many(pages, timeout=3600)
assert other.get_many(pages) == pages and apart.get_many(pages) == {}
assert 0 < other.ttl("page:1") <= 3600
assert cache.persist("page:1") and other.ttl("page:1") is None
assert set(other.iter_keys("page:*")) == set(pages)
assert cache.delete_pattern("page:1*") == 11

assert cache.add("visits", 1) and not other.add("visits", 7)
assert (other.incr("visits", 10), cache.decr("visits")) == (11, 10)

with cache.lock("report", timeout=3600) as lock:
    assert not other.lock("report").acquire(blocking=False)
    assert lock.extend(3600) and other.ttl("report") > 3600
assert other.lock("report").acquire(blocking=False)

session = SessionStore()
session["user"] = "ann"
session.save()
assert SessionStore(session.session_key)["user"] == "ann"

many = {f"row:{n}": n for n in range(17_000)}
cache.set_many(many)  # one transaction
assert other.get_many(many) == many

apart.set("kept", True)
cache.clear()
assert other.keys("*") == [] and apart.get("kept")
