// Tests of the meta group's state machine, which holds the shard map and changes it by mneme.alter.
#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;
using shard::AddNode;
using shard::FoundCluster;

namespace {

FoundCluster founding(uint32_t shards = 3) {
  FoundCluster found{.cluster = ClusterId(77), .replication_factor = 3, .shards = shards};
  for (uint64_t n = 1; n <= 3; ++n) {
    const std::string name = "n" + std::to_string(n);
    found.nodes.push_back({NodeId(n), Incarnation(100 + n), name + ":1", name + ":2", ""});
  }
  return found;
}

AddNode joining(uint64_t incarnation) {
  const std::string name = "i" + std::to_string(incarnation);
  return {Incarnation(incarnation), name + ":1", name + ":2", ""};
}

Driver meta() { return Driver(std::make_unique<StateMachine>(new_resources())); }

std::string answer(const shard::Answer& a) { return bulk(encode_answer(a)); }

}  // namespace

TEST_CASE("before a cluster is founded, the shard map is empty and refuses to change") {
  Driver d = meta();
  uint64_t digest = d.machine().digest();
  CHECK(!d.machine().map().cluster());
  CHECK(d.machine().map() == shard::Map());
  CHECK(d.run(map_command(joining(9))).starts_with("-UNAVAILABLE the cluster is still being founded"));
  CHECK(d.machine().digest() == digest);
  CHECK(load(checkpoint_of(d.machine())).value()->digest() == digest);
}

TEST_CASE("map commands are applied in a group that is not a shard, and reply with the map's answer") {
  Driver d = meta();
  shard::Map model;
  for (const shard::Command& command : std::vector<shard::Command>{founding(), joining(9), joining(10), joining(9),
                                                                   shard::SetReplicationFactor{3, 1}}) {
    auto expected = model.apply(command);
    REQUIRE(expected);
    CHECK(d.run(map_command(command)) == answer(*expected));
    CHECK(d.machine().map() == model);
  }
  shard::Answer last{NodeId(1), shard::OperationId(2), GroupId(3)};
  CHECK(decode_answer(encode_answer(last)).value() == last);
  CHECK(!decode_answer(encode_answer(last).substr(1)));
  CHECK(!decode_answer(encode_answer(last) + "x"));
  CHECK(d.run({"SET", "a", "1"}) == error("CLUSTERDOWN Hash slot not served"));
}

TEST_CASE("a refused map command changes nothing, and replies with a one-line error that begins with its code") {
  Driver d = meta();
  d.run(map_command(founding()));
  uint64_t digest = d.machine().digest();
  CHECK(d.run(map_command(founding(4))).starts_with("-EXISTS "));
  CHECK(d.run(map_command(shard::RemoveNode{NodeId(50)})).starts_with("-NOTFOUND "));
  CHECK(d.run(map_command(shard::SetReplicationFactor{2, 1})).starts_with("-REFUSED "));
  CHECK(d.run(map_command(shard::SetReplicationFactor{3, 0})).starts_with("-INVALID "));
  CHECK(d.run({"mneme.alter", "no command"}).starts_with("-ERR "));
  CHECK(d.run({"mneme.alter", ""}).starts_with("-ERR "));
  CHECK(d.machine().digest() == digest);
  std::string out;
  put_failure(out, Error{ErrorCode::kTooLarge, "two\r\nlines"});
  CHECK(out == "-TOOLARGE two  lines\r\n");
}

TEST_CASE("a repeated map command in a session is applied once") {
  Driver d = meta();
  d.run(map_command(founding()));
  uint64_t s = d.open_session();
  CommandMeta meta{.session = SessionId(s), .sequence = 1};
  std::string first = d.run(map_command(joining(9)), meta);
  d.run(map_command(joining(10)));
  uint64_t version = d.machine().map().version();
  CHECK(d.run(map_command(joining(9)), meta) == first);
  CHECK(d.machine().map().version() == version);
}

TEST_CASE("the digest covers the shard map") {
  Driver one = meta();
  Driver other = meta();
  for (Driver* d : {&one, &other}) d->run(map_command(founding()));
  CHECK(one.machine().digest() == other.machine().digest());
  one.run(map_command(joining(9)));
  other.run(map_command(joining(10)));
  CHECK(one.machine().digest() != other.machine().digest());
}

TEST_CASE("a checkpoint contains the shard map as of its beginning") {
  Driver d = meta();
  d.run(map_command(founding(3000)));
  uint64_t s = d.open_session();
  std::string bytes;
  d.machine().map().encode(bytes);
  REQUIRE(bytes.size() > 128 * limits::kKiB);
  uint64_t digest = d.machine().digest();
  d.engine().disk.on_io = [&] { d.run(map_command(joining(9))); };
  const Saved saved = checkpoint_of(d.machine());
  CHECK(d.machine().map().nodes().size() == 4);

  auto loaded = load(saved);
  REQUIRE(loaded);
  CHECK((*loaded)->digest() == digest);
  CHECK((*loaded)->map().nodes().size() == 3);
  CHECK((*loaded)->map().shards().size() == 3001);
  CHECK((*loaded)->sessions().all().contains(s));
  CHECK(load(checkpoint_of(**loaded)).value()->map() == (*loaded)->map());

  REQUIRE(saved.files.size() == 1);
  std::string& file = *saved.files.begin()->second;
  const std::string intact = file;
  for (size_t at = 0; at < intact.size(); at += 997) {
    file = intact;
    file[at] = static_cast<char>(file[at] ^ 1);
    CHECK(!load(saved));
    file = intact.substr(0, at);
    CHECK(!load(saved));
  }
}

TEST_CASE("a split leaves the shard map in the parent") {
  Driver d;
  d.run(map_command(founding()));
  SplitRequest request{Epoch(1), 8192, GroupId(9), shard::OperationId(5), ""};
  Collected collected = d.apply(d.batch().add(split_command(request)).finish());
  REQUIRE(collected.splits.size() == 1);
  CHECK(d.machine().map().cluster() == ClusterId(77));
  CHECK(!collected.splits[0].second->map().cluster());
}
