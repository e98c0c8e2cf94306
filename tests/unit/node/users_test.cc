// Tests that users reach every node and outlast faults, and that no way of sending a command avoids the permissions.
#include "core/service/server/server.h"
#include "tests/unit/node/dialogue.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr std::string_view kNoKey = "NOPERM this user has no permissions to access one of the keys used as arguments";
constexpr std::string_view kNoLogin = "NOAUTH Authentication required.";

Talker logged_in(Cluster& cluster, uint64_t node, const std::string& user_and_password) {
  Talker client(cluster, node);
  REQUIRE(client.ask("AUTH " + user_and_password) == "OK");
  return client;
}

// Returns as soon as the node listens.
void boot(Cluster& cluster, uint64_t node) {
  cluster.in_world([&] { cluster.boot(node); });
  while (!ClientConnection::open(cluster.env(), node)) cluster.sleep(100us);
}

void isolate(Cluster& cluster, uint64_t node) {
  cluster.in_world([&] {
    for (uint64_t other = 1; other <= Cluster::kNodes; ++other)
      if (other != node) cluster.cut(node, other);
  });
}

void heal(Cluster& cluster) {
  cluster.in_world([&] { cluster.world().network().heal(); });
}

TEST_CASE("an acknowledged user can log in at every node, also alone after a power loss", "[users]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    for (uint64_t node = 1; node <= Cluster::kNodes; ++node) {
      REQUIRE(Talker(cluster, node).ask(fmt::format("ACL SETUSER ann on resetpass >p{} +acl", node)) == "OK");
      for (uint64_t other = 1; other <= Cluster::kNodes; ++other)
        logged_in(cluster, other, fmt::format("ann p{}", node));
    }
    for (uint64_t node = 1; node <= Cluster::kNodes; ++node) crash_node(cluster, node, sim::CrashKind::kPowerLoss);
    for (uint64_t node = 1; node <= Cluster::kNodes; ++node) {
      boot(cluster, node);
      Talker ann = logged_in(cluster, node, "ann p4");
      CHECK(ann.ask("ACL USERS") == "[ann default]");
      CHECK(ann.ask("AUTH ann p3").starts_with("WRONGPASS"));
      CHECK(ann.ask("ACL SETUSER bob").starts_with("CLUSTERDOWN"));
      crash_node(cluster, node);
    }
  });
}

TEST_CASE("changes of one user through several nodes all count, while nodes lose power", "[users]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    std::vector<std::string> acknowledged;
    for (uint64_t round = 0; round < 8; ++round) {
      const auto pattern = [&](size_t i) { return fmt::format("~k{}.{}", round, i); };
      std::vector<Talker> admins;
      for (uint64_t node = 1; node <= Cluster::kNodes; ++node) admins.emplace_back(cluster, node);
      for (size_t i = 0; i < admins.size(); ++i) admins[i].send("ACL SETUSER ann " + pattern(i));
      const uint64_t victim = 1 + round % Cluster::kNodes;
      crash_node(cluster, victim, sim::CrashKind::kPowerLoss);
      for (size_t i = 0; i < admins.size(); ++i)
        if (i + 1 != victim && admins[i].read() == "OK") acknowledged.push_back(pattern(i));
      boot(cluster, victim);
      const std::string users = Talker(cluster, victim).ask("ACL LIST");
      for (const std::string& rule : acknowledged) CHECK(users.contains(rule));
    }
    CHECK(acknowledged.size() >= 16);
  });
}

TEST_CASE("a node that was down while the cluster got a password is never open", "[users]") {
  const auto short_log = [](Config& config) {
    config.checkpoint_log_bytes = 512;
    config.keep_entries = 1;
  };
  with_cluster(short_log, [](Cluster& cluster) {
    static Server* third = nullptr;  // outlives the node
    cluster.config(3).server = &third;
    cluster.sleep(2s);
    for (const uint64_t node : {3, 4}) crash_node(cluster, node);
    cluster.sleep(3s);
    Talker admin(cluster, 1);
    REQUIRE(admin.ask("ACL SETUSER default >secret") == "OK");
    for (int i = 0; i < 20; ++i) REQUIRE(admin.ask(fmt::format("ACL SETUSER u{} on >p", i)) == "OK");
    for (const uint64_t node : {3, 4}) {
      boot(cluster, node);
      Talker subscriber(cluster, node);
      subscriber.send("SUBSCRIBE news");
      Talker writer(cluster, node);
      std::string reply = "LOADING";
      while (reply.starts_with("LOADING")) reply = writer.ask("SET k v");
      CHECK(reply == kNoLogin);
      CHECK(subscriber.read() == kNoLogin);
    }
    // Node 3 has its replica of the map from a snapshot. A change through it shows that the snapshot had the users.
    cluster.sleep(3s);
    admin.ask("MNEME.TRANSFER 1 3");
    cluster.sleep(3s);
    REQUIRE(Json::parse(admin.ask("MNEME.MAP"))["shards"][0]["leader"] == 3);
    CHECK(logged_in(cluster, 3, "secret").ask("ACL DELUSER u0 u19 u20") == "2");
    CHECK(third->local.storage.activity.installed_snapshots > 0);
  });
}

TEST_CASE("a node that has lost its map serves nobody until it has the users again", "[users]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    REQUIRE(Talker(cluster, 1).ask("ACL SETUSER default >secret") == "OK");
    crash_node(cluster, 3);
    cluster.in_world([&] { cluster.run_on(3, [](Env& env) { return env.disk.remove("map"); }); });
    cluster.sleep(1s);
    isolate(cluster, 3);
    boot(cluster, 3);
    Talker stranger(cluster, 3);
    CHECK(stranger.ask("CONFIG SET maxmemory 1").starts_with("LOADING"));
    heal(cluster);
    CHECK(stranger.ask("CONFIG SET maxmemory 1") == kNoLogin);
  });
}

TEST_CASE("a login with an old password at an isolated node ends with the isolation", "[users]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker admin(cluster, 1);
    REQUIRE(admin.ask("ACL SETUSER ann on >old >new +ping; ACL SETUSER bob on >b") == "OK; OK");
    isolate(cluster, 4);
    REQUIRE(admin.ask("ACL SETUSER ann <old; ACL DELUSER bob; ACL SETUSER bob on >b") == "OK; 1; OK");
    Talker revoked = logged_in(cluster, 4, "ann old");
    Talker kept = logged_in(cluster, 4, "ann new");
    Talker deleted = logged_in(cluster, 4, "bob b");
    heal(cluster);
    CHECK(revoked.read() == "closed");
    CHECK(deleted.read() == "closed");
    CHECK(kept.ask("PING") == "PONG");
  });
}

TEST_CASE("a login is revoked although its connection is changing users", "[users]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker admin(cluster, 1);
    REQUIRE(admin.ask("ACL SETUSER ann on >a +@all") == "OK");
    Talker ann = logged_in(cluster, 2, "ann a");
    isolate(cluster, 4);
    ann.send("ACL SETUSER bob");  // waits for node 4
    cluster.sleep(200ms);
    REQUIRE(admin.ask("ACL SETUSER ann off") == "OK");
    CHECK(ann.read(2) == "OK; closed");
  });
}

TEST_CASE("a founder that enters a cluster with a password late is never open", "[users]") {
  const bool is_cut_off = GENERATE(false, true);
  Cluster cluster;
  cluster.config(2).secrets = {"another"};
  cluster.run([&] {
    // Node 3 meets only node 1, so it cannot enter. Nodes 1 and 2 found the cluster without it.
    cluster.sleep(2s);
    crash_node(cluster, 2);
    cluster.config(2).secrets = cluster.config(1).secrets;
    crash_node(cluster, 3);
    cluster.in_world([&] {
      cluster.run_on(3, [](Env& env) -> Result<void> {
        CHECK_FALSE(env.disk.open("map", env::OpenMode::kReadWrite));
        return {};
      });
    });
    boot(cluster, 2);
    cluster.sleep(10s);
    REQUIRE(Talker(cluster, 1).ask("ACL SETUSER default >secret") == "OK");
    if (is_cut_off) isolate(cluster, 3);
    boot(cluster, 3);
    Talker stranger(cluster, 3);
    if (is_cut_off) {
      CHECK(stranger.ask("CONFIG SET requirepass mine") == "CLUSTERDOWN the node is starting");
      heal(cluster);
      cluster.sleep(10s);
      CHECK(Talker(cluster, 3).ask("AUTH mine").starts_with("WRONGPASS"));
      CHECK(stranger.ask("CLIENT LIST") == kNoLogin);
    }
    CHECK(Talker(cluster, 3).ask("CONFIG SET maxmemory 0") == kNoLogin);
  });
}

TEST_CASE("transactions, blocked clients and subscribers lose what their user loses", "[users]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker admin(cluster, 1);
    REQUIRE(admin.ask("ACL SETUSER ann on >a +@all ~a ~b &x &y") == "OK");
    const auto ann = [&] { return logged_in(cluster, 4, "ann a"); };
    Talker queued = ann(), scripted = ann(), blocked = ann(), on_x = ann(), on_y = ann();
    CHECK(queued.ask("MULTI; SET a 1; SET c 1; EXEC").contains("EXECABORT"));
    CHECK(queued.ask("WATCH a; MULTI; SET a 1; DEL b") == "OK; OK; QUEUED; QUEUED");
    CHECK(scripted.ask(R"x(MULTI; EVAL "redis.call('del', 'b')" 0)x") == "OK; QUEUED");
    blocked.send("BLPOP b 0");
    CHECK(on_x.ask("SUBSCRIBE x") == "[subscribe x 1]");
    CHECK(on_y.ask("SUBSCRIBE y") == "[subscribe y 1]");

    REQUIRE(admin.ask("ACL SETUSER ann resetkeys ~a resetchannels &x; RPUSH b 1; PUBLISH x m") == "OK; 1; 1");
    CHECK(queued.ask("EXEC").ends_with(kNoKey));
    CHECK(scripted.ask("EXEC").contains("can't access"));
    CHECK(blocked.read() == kNoKey);
    CHECK(on_x.read() == "[message x m]");
    CHECK(on_y.read() == "closed");
    CHECK(admin.ask("EXISTS a; LLEN b; ACL SETUSER ann -@dangerous") == "0; 1; OK");
    CHECK(queued.ask("RANGE a z") == kNoKey);
    CHECK(queued.ask("CAS b 1 2") == kNoKey);
    CHECK(queued.ask("MNEME.SPLIT 2").starts_with("NOPERM"));
    CHECK(Talker(cluster, 4).ask("CLIENT KILL USER ann") == "4");
  });
}

TEST_CASE("a script has the same permissions on every replica, and when the log is applied again", "[users]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker admin(cluster, 1);
    REQUIRE(admin.ask("ACL SETUSER ann on >a +eval +incr ~a") == "OK");
    CHECK(
        logged_in(cluster, 4, "ann a")
            .ask(
                R"x(EVAL "redis.pcall('incr', 'b') return {redis.call('incr', 'a'), redis.acl_check_cmd('get', 'a')}" 0)x") ==
        "[1 nil]");
    REQUIRE(admin.ask("ACL SETUSER ann resetkeys ~b") == "OK");
    for (uint64_t node = 1; node <= 3; ++node) {
      crash_node(cluster, node);
      boot(cluster, node);
      cluster.sleep(3s);
      CHECK(Talker(cluster, node).ask("READONLY; GET a; GET b") == "OK; 1; nil");
    }
  });
}

TEST_CASE("a user cannot read the replies that another user's session keeps", "[users]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker admin(cluster, 1);
    REQUIRE(admin.ask("ACL SETUSER ann on >a +@all ~{t}a; ACL SETUSER bob on >b +@all ~{t}b") == "OK; OK");
    Talker ann = logged_in(cluster, 2, "ann a");
    CHECK_FALSE(ann.ask("SESSION OPEN; SESSION OPEN").contains("ERR"));
    for (Talker* owner : {&ann, &admin}) {
      const std::string id = owner->ask("SESSION OPEN");
      const std::string numbered = fmt::format("SESSION RESUME {}; SESSION SEQ 1; ", id);
      const std::string first = owner->ask(numbered + "INCR {t}a");
      CHECK(first.starts_with("OK; OK; "));
      CHECK(logged_in(cluster, 4, "bob b").ask(fmt::format("{}GET {{t}}b; SESSION CLOSE {}", numbered, id)) ==
            fmt::format("{0}; {0}; {0}; {0}", "NOPERM the session belongs to another user"));
      CHECK(owner->ask(numbered + "INCR {t}a") == first);
      CHECK(owner->ask("AUTH bob b; SESSION SEQ 1; GET {t}b").ends_with("another user"));
    }
  });
}

}  // namespace
