#include "core/service/upkeep/upkeep.h"

#include <functional>

#include "core/service/clients/open_import.h"

namespace mneme::node {

namespace {

size_t bytes_of_users(const shard::Map& map) {
  constexpr size_t kCopies = 4;  // in the maps of the meta group and of the node, encoded, and parsed
  size_t bytes = 0;
  for (const auto& user : map.users().all) bytes += user->name.size() + user->rules.size();
  return kCopies * bytes;
}

}  // namespace

Upkeep::Upkeep(Clients& clients, Router& router, Reconciler& reconciler)
    : eviction(clients, router.calls()),
      resharding(clients, router, reconciler, eviction.census),
      indexing(clients.local),
      local_(clients.local) {
  local_.storage.account.watch(replica::Consumer::kUpkeep, [this] {
    return local_.storage.cache->access_times.bytes() + resharding.bytes() + bytes_of_users(local_.map.map());
  });
}

Result<void> Upkeep::run() {
  bool evicts = false;
  bool watches = false;
  return fiber::with_scope(local_.env.scheduler, [&](fiber::Scope& scope) {
    resharding.set_scope(&scope);
    const fiber::Finally end(local_.env.scheduler, [this] { resharding.set_scope(nullptr); });
    scope.spawn("indexing", [this] { return indexing.run(); });
    // `job` must not suspend after it has found that the map no longer needs it.
    const auto start = [&](const char* name, bool& is_running, std::function<void()> job) {
      if (is_running) return;
      is_running = true;
      scope.spawn(name, [&is_running, job = std::move(job)] {
        job();
        is_running = false;
      });
    };
    for (;; local_.map.wait_for_change(local_.map.version())) {
      local_.storage.cache->has_held_times = open_import(local_.map.map()) != 0;
      if (local_.map.map().eviction().is_on()) start("eviction", evicts, [this] { eviction.run(); });
      if (local_.map.map().layout().staged) start("reshard watch", watches, [this] { resharding.watch(); });
    }
  });
}

}  // namespace mneme::node
