// Tests how a shard takes the commands of a restore when they are repeated, late or malformed.
#include "core/backup/restore_target.h"
#include "core/kv/commands/streams/layout.h"
#include "core/kv/transactions/messages.h"
#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

std::string restoring(Driver& shard, Words words) {
  words.insert(words.begin(), "MNEME.RESTORE");
  return shard.run(words);
}

}  // namespace

TEST_CASE("commands that arrive after the end of their restore change nothing") {
  Driver shard;
  for (const Words& command : {Words{"BEGIN", "1", "77"}, Words{"PUT", "1", "k", "0", "0", "old"}, Words{"END", "1"}})
    for (int copy = 0; copy < 2; ++copy) CHECK(restoring(shard, command) == kOk);
  CHECK(shard.run({"GETDEL", "k"}) == bulk("old"));
  CHECK(restoring(shard, {"BEGIN", "1", "77"}).starts_with("-REFUSED"));
  CHECK(restoring(shard, {"PUT", "1", "k", "0", "0", "old"}).starts_with("-REFUSED"));
  CHECK(shard.run({"GET", "k"}) == kNull);
}

TEST_CASE("after a restart, a shard with keys takes only a later attempt with the same backup") {
  Driver shard;
  restoring(shard, {"BEGIN", "1", "77"});
  restoring(shard, {"PUT", "1", "k", "0", "0", "v"});
  shard.replace(load(checkpoint_of(shard.machine())).value());
  CHECK(restoring(shard, {"BEGIN", "2", "78"}) == error("REFUSED the cluster is not empty"));
  CHECK(restoring(shard, {"BEGIN", "2", "77"}) == kOk);
  CHECK(restoring(shard, {"END", "1"}).starts_with("-REFUSED"));
}

TEST_CASE("FLUSHALL ends an attempt, and later keys are not taken for a part of its backup") {
  Driver shard;
  restoring(shard, {"BEGIN", "1", "77"});
  shard.run({"FLUSHALL"});
  shard.run({"SET", "k", "live"});
  shard.replace(load(checkpoint_of(shard.machine())).value());
  CHECK(restoring(shard, {"PUT", "1", "k", "0", "0", "old"}).starts_with("-REFUSED"));
  CHECK(restoring(shard, {"END", "1"}).starts_with("-REFUSED"));
  CHECK(restoring(shard, {"BEGIN", "2", "77"}) == error("REFUSED the cluster is not empty"));
}

TEST_CASE("only an attempt that begins under Rules::restores_load refuses clients, also after a restart") {
  for (const bool loads : {false, true}) {
    Driver shard;
    shard.cluster_version = first_version_with(&Rules::restores_load) - (loads ? 0 : 1);
    restoring(shard, {"BEGIN", "1", "77"});
    restoring(shard, {"PUT", "1", "k", "0", "0", "v"});
    shard.cluster_version = kClusterVersion;
    shard.replace(load(checkpoint_of(shard.machine())).value());
    CHECK(shard.run({"SET", "k", "mine"}).starts_with(loads ? "-LOADING" : "+OK"));
    CHECK(restoring(shard, {"BEGIN", "2", "77"}) == (loads ? kOk : error("REFUSED the cluster is not empty")));
  }
}

TEST_CASE("a restore does not begin on a shard whose locked key may still get an acknowledged write") {
  Driver shard;
  shard.cluster_version = kClusterVersion;
  const Words prepare{"mneme.lend", encode_word(Claim{{GroupId(3), 0, NodeId(1), 1}, 1}), "k"};
  shard.run(prepare);
  CHECK(restoring(shard, {"BEGIN", "1", "77"}).starts_with("-TRYAGAIN"));
  CHECK(!shard.machine().table().restore_mark.is_open);
}

TEST_CASE("a collection that has expired does not come back in part when the wall clock is set back") {
  Driver shard;
  shard.wall_ahead = 5000;
  restoring(shard, {"BEGIN", "1", "77"});
  const std::string expiry = std::to_string(shard.now + shard.wall_ahead + 100);
  restoring(shard, {"PUT", "1", "h", "3", expiry, "a", "1"});
  CHECK(shard.run({"PTTL", "h"}) == integer(100));
  shard.now += 100;
  shard.wall_ahead = 0;
  CHECK(restoring(shard, {"PUT", "1", "h", "3", expiry, "b", "2"}) == kOk);
  CHECK(shard.run({"EXISTS", "h"}) == integer(0));
}

TEST_CASE("a pending entry of a stream keeps its time of delivery") {
  using streams::encoded, streams::Section;
  Driver shard;
  shard.wall_ahead = 5000;
  restoring(shard, {"BEGIN", "1", "77"});
  shard.run({"XGROUP", "CREATE", "s", "g", "0", "MKSTREAM"});
  const uint64_t one = 1;
  restoring(shard, {"PUT", "1", "s", "10", "0", encoded(Section::kPending, one, streams::EntryId{1, 1}),
                    encoded(one, shard.now + shard.wall_ahead - 300, one)});
  CHECK(shard.run({"XPENDING", "s", "g", "-", "+", "1"}).ends_with(integer(300) + integer(1)));
}

TEST_CASE("a value that commands could not work with is refused") {
  Driver shard;
  restoring(shard, {"BEGIN", "1", "77"});
  const std::string ones(8, '\xff');
  const std::vector<Words> wrong = {{"12", "0", "a", "b"},
                                    {"0", "-1", "v"},
                                    {"0", "0", "a", "b"},
                                    {"1", "0", "2147483648"},
                                    {"2", "0", "a", "1", "b"},
                                    {"4", "0", "short", "v"},
                                    {"6", "0", "member", "v"},
                                    {"8", "0", "nan", ones},
                                    {"8", "0", "short", "1"},
                                    {"10", "0", "", ""},
                                    {"10", "0", "\t\t", ones + "\xfe"}};
  for (Words words : wrong) {
    words.insert(words.begin(), {"PUT", "1", "k"});
    CHECK(restoring(shard, words).starts_with("-ERR"));
  }
  CHECK(shard.run({"EXISTS", "k"}) == integer(0));
}

TEST_CASE("a restore that cluster version 5 has left open is not continued, because clients may have written") {
  backup::TargetState target;
  target.keys = 1;
  target.last.attempt = 1;
  target.last.backup = 77;
  target.last.is_open = true;
  target.open = {{1, 77}};
  const Result<void> checked = backup::check_target(target, 77);
  REQUIRE_FALSE(checked);
  CHECK(checked.error().message.contains("clients may have written since"));
  target.last.is_loading = true;
  CHECK(backup::check_target(target, 77));
}
