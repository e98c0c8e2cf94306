// Recoveries in chosen situations. The key "b" is in the lower half of the slots, and "a" in the upper.
#include "core/cluster/identity.h"
#include "core/kv/stored/manifest.h"
#include "tests/unit/recover/directories.h"

using namespace mneme;
using namespace mneme::node;
using namespace mneme::node::recover;

namespace {

// Shard 2 has all slots and is on n1 to n3. The values of "a" and "b" are "old", and are in a checkpoint.
void with_cluster(const std::function<void(LostCluster&)>& body) {
  LostCluster cluster(1);
  cluster.run([&] {
    REQUIRE(cluster.serves());
    cluster.answer(1, {"MSET", "a", "old", "b", "old"});
    for (int i = 0; i < 50; ++i) cluster.answer(1, {"SET", "filler", "x"});
    cluster.sleep(1s);
    body(cluster);
  });
}

void check_refusal(LostCluster& cluster, const FilesByNode& survivors, const std::string& sentence,
                   const Options& options = {}) {
  FilesByNode after = survivors;
  CHECK_THAT(error_of(cluster.try_recovery(after, options)), Catch::Contains(sentence));
  CHECK((after == survivors));
}

void damage_sorted_files(Files& files) {
  for (auto& [path, content] : files)
    if (path.starts_with("sorted/group-2-")) content[0] ^= 1;
}

}  // namespace

TEST_CASE("a recovered cluster refuses old nodes and sessions, keeps its users, and grows again", "[recover]") {
  with_cluster([](LostCluster& cluster) {
    cluster.answer(1, {"ACL", "SETUSER", "ada", "on", ">word"});
    const int64_t known_session = cluster.answer(1, {"SESSION", "OPEN"}).integer;
    cluster.sleep(100ms);
    cluster.power_off({1});
    const int64_t lost_session = cluster.answer(2, {"SESSION", "OPEN"}).integer;
    cluster.answer(2, {"SET", "a", "lost"});
    const Report report = cluster.recover_and_start(cluster.lose_all_but({1}));
    CHECK(report.shards.at(0).verdict == Verdict::kMayLackWrites);
    CHECK_FALSE(report.is_map_complete);
    CHECK(cluster.answer(1, {"AUTH", "ada", "word"}).text == "OK");
    CHECK(cluster.answer(1, {"SESSION", "OPEN"}).integer > lost_session);
    for (const int64_t session : {known_session, lost_session})
      CHECK_THAT(cluster.ask(1, {"SESSION", "RESUME", std::to_string(session)}).text, Catch::StartsWith("EXPIRED"));

    cluster.expects_errors = true;
    for (const uint64_t node : {2, 3}) cluster.in_world([&] { cluster.boot(node); });
    REQUIRE(cluster.within(10, [&] { return cluster.errors.size() == 2; }));
    for (const std::string& error : cluster.errors) CHECK_THAT(error, Catch::Contains("was removed"));

    for (const uint64_t node : {2, 3}) {
      cluster.config(node) = cluster.config(4);
      cluster.config(node).listen.host = fmt::format("n{}", node);
      cluster.start_with(node, {});
    }
    cluster.answer(1, {"MNEME.COPIES", "3"});
    for (const char* group : {"1", "2"})
      for (const char* node : {"5", "6"}) cluster.reshape(1, {"MNEME.ADD", group, node});
    cluster.power_off({1});
    cluster.reshape(2, {"MNEME.SPLIT", "2"});
    CHECK(cluster.answer(3, {"GET", "a"}).text == "old");
  });
}

TEST_CASE("a survivor from before a split supplies the half that the others lack", "[recover]") {
  const bool has_child = GENERATE(false, true);
  with_cluster([&](LostCluster& cluster) {
    cluster.power_off({1});
    cluster.reshape(2, {"MNEME.SPLIT", "2"});
    cluster.reshape(2, {"MNEME.MOVE", has_child ? "3" : "2", "FROM", "1", "TO", "4"});
    cluster.answer(2, {"MSET", "a", "new", "b", "new"});
    cluster.sleep(100ms);
    const Report report = cluster.recover_and_start(cluster.lose_all_but({1, 4}));
    CHECK(shard_of(report, "a").group == GroupId(3));
    CHECK(cluster.answer(1, {"GET", "a"}).text == (has_child ? "new" : "old"));
    CHECK(cluster.answer(1, {"GET", "b"}).text == (has_child ? "old" : "new"));
    CHECK(cluster.answer(1, {"KEYS", "*"}).elements.size() == 3);
  });
}

TEST_CASE("a split child without a checkpoint is rebuilt from its parent and its own log", "[recover]") {
  with_cluster([](LostCluster& cluster) {
    cluster.answer(1, {"SET", "{a}2", "kept"});
    cluster.machine(1).disk().failures.full = true;
    cluster.reshape(2, {"MNEME.SPLIT", "2"});
    cluster.answer(2, {"DEL", "a"});
    cluster.sleep(200ms);
    const FilesByNode survivors = cluster.lose_all_but({1});
    for (const auto& [path, content] : survivors.at(1))
      REQUIRE((!path.starts_with("group-3/") || path.ends_with(".part")));
    cluster.machine(1).disk().failures.full = false;
    CHECK(cluster.recover_and_start(survivors).shards.size() == 2);
    CHECK(cluster.answer(1, {"EXISTS", "a"}).integer == 0);
    CHECK(cluster.answer(1, {"GET", "{a}2"}).text == "kept");
    CHECK(cluster.answer(1, {"GET", "b"}).text == "old");
  });
}

TEST_CASE("the longer log of a deposed leader loses against a later term", "[recover]") {
  with_cluster([](LostCluster& cluster) {
    const uint64_t leader = cluster.shard(1, 2)["leader"];
    const uint64_t other = leader % 3 + 1;
    const std::vector<uint64_t> followers{other, other % 3 + 1};
    cluster.power_off(followers);
    std::vector<ClientConnection> clients;
    for (int i = 0; i < 10; ++i) {
      REQUIRE(clients.emplace_back(cluster.connect(leader)).send({"SET", "a", "uncommitted"}));
      cluster.sleep(5ms);
    }
    const FilesByNode alone = cluster.lose_all_but({leader});
    for (const uint64_t node : followers) cluster.in_world([&] { cluster.boot(node); });
    cluster.answer(other, {"SET", "a", "new"});
    const Report report = cluster.recover_and_start(cluster.lose_all_but({leader, other}));
    CHECK(report.shards.at(0).verdict == Verdict::kComplete);
    CHECK(cluster.answer(leader, {"GET", "a"}).text == "new");

    cluster.power_off({leader, other});
    cluster.recover_and_start(alone);
    CHECK(cluster.answer(leader, {"GET", "a"}).text == "uncommitted");
  });
}

TEST_CASE("a shard without a survivor is unavailable until its loss is accepted", "[recover]") {
  with_cluster([](LostCluster& cluster) {
    cluster.reshape(1, {"MNEME.SPLIT", "2"});
    cluster.reshape(1, {"MNEME.MOVE", "3", "FROM", "1", "TO", "4"});
    cluster.config(4).balance = true;
    cluster.config(4).lost_after = 1s;
    // n4 has no replica of the meta group.
    CHECK(shard_of(cluster.recover_and_start(cluster.lose_all_but({4})), "b").verdict == Verdict::kUnavailable);
    cluster.sleep(10s);
    CHECK(cluster.answer(4, {"APPEND", "a", "er"}).integer == 5);
    CHECK(cluster.ask(4, {"GET", "b"}).kind == Reply::Kind::kError);
    CHECK(cluster.ask(4, {"SET", "b", "new"}).kind == Reply::Kind::kError);
    for (const char* view : {"SLOTS", "SHARDS", "NODES"}) cluster.answer(4, {"CLUSTER", view});

    cluster.recover_and_start(cluster.lose_all_but({4}), {.accepted_losses = {GroupId(2), GroupId(3)}});
    CHECK(cluster.answer(4, {"APPEND", "b", "new"}).integer == 3);
    CHECK(cluster.answer(4, {"GET", "a"}).text == "older");

    // The log names a checkpoint by index and term, so the emptied shard must not count from 1 as the old one did.
    const Files files = cluster.lose_all_but({4}).at(4);
    const auto manifest = files.lower_bound("group-2/checkpoint-");
    REQUIRE((manifest != files.end() && manifest->first.starts_with("group-2/")));
    CHECK(kv::decode_manifest(manifest->second).value().summary.index > LogIndex(1'000'000));
  });
}

TEST_CASE("a lock ends although the primary of its transaction has no survivor", "[recover]") {
  with_cluster([](LostCluster& cluster) {
    cluster.reshape(1, {"MNEME.SPLIT", "2"});
    cluster.reshape(1, {"MNEME.MOVE", "3", "FROM", "1", "TO", "4"});
    cluster.power_off({1, 2});
    CHECK(cluster.answer(4, {"APPEND", "a", "er"}).integer == 5);
    ClientConnection client = cluster.connect(4);
    REQUIRE(client.send({"MSET", "b", "new", "a", "new"}));
    cluster.sleep(100ms);  // shard 3 has locked "a", and shard 2 does not answer
    const Report report = cluster.recover_and_start(cluster.lose_all_but({4}));
    CHECK(shard_of(report, "b").verdict == Verdict::kUnavailable);
    CHECK(std::ranges::any_of(report.warnings, [](const std::string& one) { return one.contains("torn"); }));
    CHECK(cluster.answer(4, {"APPEND", "a", "!"}).integer == 6);
  });
}

TEST_CASE("damaged survivors give what is intact, and do not count as a majority", "[recover]") {
  with_cluster([](LostCluster& cluster) {
    cluster.answer(1, {"SET", "b", "new"});
    cluster.answer(1, {"SET", "a", "in a damaged frame"});
    cluster.sleep(2s);
    FilesByNode survivors = cluster.lose_all_but({1, 2, 3});
    damage_sorted_files(survivors[1]);
    for (const uint64_t node : {2, 3})
      for (auto& [path, content] : survivors[node])
        if (const size_t at = content.find("in a damaged frame"); at != content.npos) content[at] = '?';
    for (auto& [node, files] : survivors) files.erase("map");
    check_refusal(cluster, {{1, survivors[1]}}, "add --accept-loss 2");

    const Report report = cluster.recover_and_start(survivors);
    CHECK(report.warnings.size() == 6);
    CHECK(report.shards.at(0).verdict == Verdict::kMayLackWrites);
    CHECK(cluster.answer(1, {"GET", "a"}).text == "old");
    CHECK(cluster.answer(1, {"GET", "b"}).text == "new");
  });
}

TEST_CASE("a log that is damaged before a shard begins is not deleted unasked", "[recover]") {
  LostCluster cluster(1);
  cluster.run([&] {
    REQUIRE(cluster.serves());
    cluster.sleep(2s);
    FilesByNode survivors = cluster.lose_all_but({1});
    for (auto& [path, content] : survivors[1])
      if (const size_t at = content.find("mneme.begin"); at != content.npos) content[at] = '?';
    check_refusal(cluster, survivors, "add --accept-loss 2");
  });
}

TEST_CASE("a dry run and a refused recovery change no file", "[recover]") {
  with_cluster([](LostCluster& cluster) {
    FilesByNode old = cluster.lose_all_but({1, 2, 4});
    FilesByNode recovered = old;
    const Report preview = cluster.try_recovery(recovered, {.dry_run = true}).value();
    CHECK((recovered == old));
    CHECK(cluster.try_recovery(recovered).value().shards == preview.shards);

    check_refusal(cluster, {{1, old[1]}, {2, recovered[2]}}, "different clusters");
    check_refusal(cluster, {{1, old[1]}, {2, old[1]}}, "both of node 1");
    check_refusal(cluster, {{1, old[1]}, {2, {}}}, "no file identity");
    check_refusal(cluster, old, "no shard 9", {.accepted_losses = {GroupId(9)}});
    old[4].erase("map");
    check_refusal(cluster, {{4, old[4]}}, "no directory has a usable shard map");
    std::erase_if(old[2], [](const auto& file) { return file.first.starts_with("wal/"); });
    check_refusal(cluster, old, "the log is missing");
    Identity identity = decode_identity(as_bytes(old[1]["identity"])).value();
    identity.data_format = 3;
    old[1]["identity"] = as_text(encode(identity));
    check_refusal(cluster, old, "older format");
  });
}
