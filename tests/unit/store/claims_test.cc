// Each kind of false claim fails a run without faults, in which no client is harmed.
#include "core/service/server/server.h"
#include "sim/store/faults/faults.h"
#include "sim/store/oracles/claims/durability.h"
#include "sim/store/oracles/claims/messages.h"
#include "sim/store/run.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

// Returns "property: summary", or "" if the run passes.
std::string finding_of(const ExternalNode& node) {
  Recipe recipe = kv_recipe(1);
  for (auto [name, value] : {std::pair("nodes", "3"),
                             {"shards", "1"},
                             {"duration", "4 s"},
                             {"clients", "8"},
                             {"operations", "800"},
                             {"checkpoint", "4 KiB"},
                             {"keep_entries", "2"},
                             {"max_inflight", "1"},
                             {"max_append", "64"},
                             {"sync_latency", "5000"},
                             {"audit", "reads"}})
    REQUIRE(recipe.options.set(name, value).has_value());
  for (const FaultKind& kind : kv_fault_kinds())
    if (kind.is_planned()) REQUIRE(recipe.options.set(kind.count.name, "0").has_value());
  const auto result = run_kv_with(node, recipe, {});
  REQUIRE(result.has_value());
  return result->verdict == RunVerdict::kPassed ? "" : result->property + ": " + result->summary;
}

struct UnsyncedFile final : env::File {
  explicit UnsyncedFile(std::unique_ptr<env::File> file) : real(std::move(file)) {}
  Result<size_t> read(uint64_t offset, std::span<uint8_t> into) override { return real->read(offset, into); }
  Result<void> write(uint64_t offset, ByteView data) override { return real->write(offset, data); }
  Result<void> write_and_sync(uint64_t offset, ByteView data) override { return write(offset, data); }
  Result<void> sync() override { return {}; }
  Result<void> truncate(uint64_t size) override { return real->truncate(size); }
  Result<uint64_t> size() override { return real->size(); }

  std::unique_ptr<env::File> real;
};

// Leaves out the syncs of the files whose path begins with `skipped`, or of the directory `skipped` + "/.".
struct CarelessDisk final : env::Disk {
  CarelessDisk(env::Disk& disk, std::string_view path) : real(disk), skipped(path) {}
  Result<std::unique_ptr<env::File>> open(const std::string& path, env::OpenMode mode) override {
    if (!path.starts_with(skipped)) return real.open(path, mode);
    return std::make_unique<UnsyncedFile>(TRY(real.open(path, mode)));
  }
  Result<void> sync_dir(const std::string& path) override {
    return path + "/." == skipped ? Result<void>() : real.sync_dir(path);
  }
  Result<std::vector<std::string>> list(const std::string& path) override { return real.list(path); }
  Result<void> make_dir(const std::string& path) override { return real.make_dir(path); }
  Result<void> rename(const std::string& from, const std::string& to) override { return real.rename(from, to); }
  Result<void> remove(const std::string& path) override { return real.remove(path); }
  Result<std::unique_ptr<env::DirectoryLock>> lock(const std::string& path) override { return real.lock(path); }

  env::Disk& real;
  std::string_view skipped;
};

std::string without_syncs_of(std::string_view path) {
  return finding_of([path](Env& own, Machine&, const node::Config& config, node::Ending& ending) {
    CarelessDisk disk(own.disk, path);
    Env env{own.scheduler, own.clock, own.network, disk, own.random, own.trace, own.tuning};
    return node::run_node(env, config, {}, &ending);
  });
}

// Each node makes the mistake once, while it is busy.
std::string after_mistake(const std::function<void(node::Server&, Machine&)>& mistake, bool takes_checkpoints = true) {
  return finding_of([&](Env& env, Machine& machine, node::Config config, node::Ending& ending) {
    if (!takes_checkpoints) config.checkpoint_log_bytes = node::Config().checkpoint_log_bytes;
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      scope.spawn_daemon("mistake", [&] {
        env.clock.sleep_for(env.scheduler, 2500ms);
        mistake(**config.server, machine);
      });
      return node::run_node(env, config, {}, &ending);
    });
  });
}

std::string with_flags(const std::function<void(node::Config&)>& change) {
  return finding_of([&](Env& env, Machine&, node::Config config, node::Ending& ending) {
    change(config);
    return node::run_node(env, config, {}, &ending);
  });
}

std::string after_removing(const std::string& directory) {
  return after_mistake([&](node::Server& node, Machine&) {
    const auto names = node.local.env.disk.list(directory);
    for (const std::string& name : names.value())
      (void)node.local.env.disk.remove(fmt::format("{}/{}", directory, name));
  });
}

}  // namespace

TEST_CASE("a node whose claims are true passes", "[claims]") { CHECK(without_syncs_of("no such file").empty()); }

TEST_CASE("a missing sync is found without a power loss", "[claims]") {
  for (const auto& [path, claim] : {std::pair("wal/wal-", " counts "),
                                    {"wal/.", " counts "},
                                    {"wal/anchor-2", "wal/anchor-2 does not durably say so"},
                                    {"group-2/", "gives a file the name group-2/checkpoint-"},
                                    {"group-2/.", "relies on group-2/checkpoint-"},
                                    {"sorted/", "can take its file sorted/"},
                                    {"sorted/.", "can take its file sorted/"},
                                    {"identity-copy", "from the file identity-copy"},
                                    {"/.", "from the file identity"},
                                    {"map", "gives a file the name map"}}) {
    CAPTURE(path);
    CHECK_THAT(without_syncs_of(path), Catch::StartsWith("durable claim") && Catch::Contains(claim));
  }
}

TEST_CASE("an entry or a shard map that only counts as stored is found", "[claims]") {
  CHECK_THAT(after_mistake([](node::Server&, Machine& machine) { machine.disk().failures.lying = true; },
                           /*takes_checkpoints=*/false),
             Catch::Contains("counts entry"));
  std::string found;
  after_mistake([&](node::Server& node, Machine&) {
    const DiskTree empty;
    const std::vector<std::string> damaged{"identity", "identity-copy"};
    NodeObligations none;
    found = Durability(node, empty, damaged, none).check_node().value_or("");
  });
  CHECK_THAT(found, Catch::Contains("as saved"));
}

TEST_CASE("the removal of a file that a restart would need is found", "[claims]") {
  CHECK_THAT(after_removing("wal"), Catch::Contains("which no durable checkpoint covers"));
  CHECK_THAT(after_removing("group-2"), Catch::Contains("relies on group-2/checkpoint-"));
  CHECK_THAT(after_removing("sorted"), Catch::Contains("can take its file sorted/"));
}

TEST_CASE("a node is bound by the identity, the shard map and the removals of its earlier processes", "[claims]") {
  std::string found;
  after_mistake([&](node::Server& node, Machine& machine) {
    const std::vector<std::string> damaged;
    for (NodeObligations earlier :
         {NodeObligations{.identity = node::Identity()}, {.map_version = 999}, {.removed = {{GroupId(2), 9}}}}) {
      Durability disk(node, machine.disk().tree(), damaged, earlier);
      found += disk.check_node().value_or("");
      found += disk.started(*node.local.replicas.find(GroupId(2))).value_or("");
    }
  });
  CHECK_THAT(found, Catch::Contains("another identity") && Catch::Contains("had saved version 999") &&
                        Catch::Contains("whose removal was durable"));
}

TEST_CASE("a wrong log time is found although no key expires by it", "[claims]") {
  struct ClockAhead final : env::Clock {
    explicit ClockAhead(env::Clock& clock) : real(clock) {}
    Instant now() const override { return real.now(); }
    WallTime wall() const override { return {real.wall().ms + 109min / 1ms}; }
    fiber::TimerQueue& timers() override { return real.timers(); }
    env::Clock& real;
  };
  const auto begins_ahead = [](Env& own, Machine&, const node::Config& config, node::Ending& ending) {
    ClockAhead clock(own.clock);
    Env env{own.scheduler, clock, own.network, own.disk, own.random, own.trace, own.tuning};
    return node::run_node(env, config, {}, &ending);
  };
  CHECK_THAT(finding_of(begins_ahead), Catch::Contains("wrong by 6540000 ms at its start"));

  const auto jumps = [](node::Server& node, Machine&) {
    auto& clock = const_cast<replica::LogClock&>(node.local.replicas.find(GroupId(2))->clock());
    clock.lead(Term(1), clock.read(node.local.env.clock.now()) + 20, node.local.env.clock.now());
  };
  CHECK_THAT(after_mistake(jumps), Catch::StartsWith("log time") && Catch::Contains("wrong by"));
}

TEST_CASE("a sum that is wrong by one byte or item is found", "[claims]") {
  CHECK_THAT(after_mistake([](node::Server& node, Machine&) { node.local.storage.cache->heap().resized(0, 1); }),
             Catch::StartsWith("account") && Catch::Contains("bytes of records"));
  CHECK_THAT(after_mistake([](node::Server& node, Machine&) { ++node.clients.memory.replies.unsent_bytes; }),
             Catch::StartsWith("account") && Catch::Contains("bytes of unsent replies"));
  const auto miscounts = [](node::Server& node, Machine&) {
    ++const_cast<storage::FileStore::Counts&>(node.local.storage.files.counts()).files;
  };
  CHECK_THAT(after_mistake(miscounts), Catch::StartsWith("account") && Catch::Contains("sorted files"));
}

TEST_CASE("one append or entry beyond a bound is found", "[claims]") {
  CHECK_THAT(with_flags([](node::Config& flags) { ++flags.max_inflight_appends; }),
             Catch::Contains("has 2 unanswered appends"));
  CHECK_THAT(with_flags([](node::Config& flags) { flags.max_append_bytes = 400; }),
             Catch::Contains("in one append; the bound is 64"));
  CHECK_THAT(
      after_mistake([](node::Server& node, Machine&) { --const_cast<node::Config&>(node.local.config).keep_entries; }),
      Catch::Contains("2 entries in memory that a checkpoint covers"));
}

TEST_CASE("a queue to a peer may exceed its bound by one message, and by pings", "[claims]") {
  using enum protocol::FrameType;
  constexpr size_t kBound = 100;
  std::string frames;
  const auto put = [&](protocol::FrameType type, std::string_view body) {  // A queue to a peer is not sealed.
    const size_t frame = protocol::PeerFrameWriter::begin(frames);
    frames += body;
    protocol::PeerFrameWriter::end(frames, frame, type);
  };
  put(kRaft, std::string(kBound - protocol::kFrameHeaderBytes, '\0'));
  put(kForwardReply, std::string(500, '\1'));  // the next frame continues it
  put(kForwardReply, std::string(500, '\0'));
  put(kPing, "");
  CHECK_FALSE(check_peer_queue(frames, kBound));
  CHECK(check_peer_queue(frames, kBound - 1));
  put(kRaft, "");
  CHECK(check_peer_queue(frames, kBound));
}

TEST_CASE("a Raft message may be lost or late, but not changed or repeated", "[claims]") {
  UndeliveredMessages undelivered;
  int violations = 0;
  const auto observer = std::make_unique<DeliveryObserver>(undelivered, [&](const std::string&) { ++violations; });
  for (const uint64_t round : {1, 2, 2, 3}) observer->sending({.round = round});
  for (const uint64_t round : {3, 2, 2}) observer->receiving({.round = round}, {});
  CHECK(violations == 0);
  observer->receiving({.round = 2}, {});
  CHECK(violations == 1);
  observer->receiving({.suspect = true, .round = 1}, {});
  CHECK(violations == 2);
}
