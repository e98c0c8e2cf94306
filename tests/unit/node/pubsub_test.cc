// Tests that published messages reach the subscribers of all nodes once and in order.
#include "tests/unit/node/dialogue.h"

using namespace mneme;
using namespace mneme::node;

TEST_CASE("messages reach the subscribers of all nodes, which PUBSUB counts", "[node][pubsub]") {
  with_cluster([](Config&) {},
               [](Cluster& cluster) {
                 Talker plain(cluster, 1), pattern(cluster, 4), sharded(cluster, 3), publisher(cluster, 2);
                 CHECK(plain.ask("SUBSCRIBE news") == "[subscribe news 1]");
                 CHECK(pattern.ask("HELLO 3; PSUBSCRIBE n*").ends_with("; push[psubscribe n* 1]"));
                 CHECK(sharded.ask("SSUBSCRIBE news") == "[ssubscribe news 1]");
                 pattern.send("BLPOP q 0");
                 CHECK(publisher.ask("PUBLISH news a; SPUBLISH news b; PUBLISH other c") == "2; 1; 0");
                 CHECK(plain.read() == "[message news a]");
                 CHECK(pattern.read() == "push[pmessage n* news a]");
                 CHECK(sharded.read() == "[smessage news b]");
                 CHECK(sharded.ask("SUBSCRIBE news") == "[subscribe news 1]");
                 CHECK(publisher.ask("PUBSUB NUMSUB news; PUBSUB CHANNELS; PUBSUB NUMPAT") == "[news 2]; [news]; 1");

                 crash_node(cluster, 4, sim::CrashKind::kPowerLoss);
                 CHECK(publisher.ask("PUBLISH news d") == "2");
                 const Instant before = cluster.now();
                 CHECK(publisher.ask("PUBLISH news e") == "2");
                 CHECK(cluster.now() - before < 100ms);  // the silent node is not waited for again
               });
}

TEST_CASE("transactions and scripts publish once, in the publisher's order, and only if they commit",
          "[node][pubsub]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker subscriber(cluster, 4);
    CHECK(subscriber.ask("SUBSCRIBE c") == "[subscribe c 1]");
    for (uint64_t node = 1; node <= Cluster::kNodes; ++node) {
      Talker publisher(cluster, node);
      CHECK(publisher.ask("WATCH k; SET k v; MULTI; PUBLISH c never; EXEC").ends_with("nil"));
      CHECK(
          publisher.ask("PUBLISH c 1; MULTI; PUBLISH c 2; EXEC; EVAL \"redis.call('publish','c',3)\" 0; PUBLISH c 4") ==
          "1; OK; QUEUED; [1]; nil; 1");
      CHECK(subscriber.read(4) == "[message c 1]; [message c 2]; [message c 3]; [message c 4]");
    }
    for (uint64_t node = 1; node <= 3; ++node) {
      crash_node(cluster, node);
      cluster.in_world([&] { cluster.boot(node); });
    }
    CHECK(subscriber.read() == "closed");  // Only the restarted nodes knew what the subscriber has missed.
    Talker later(cluster, 4);
    CHECK(later.ask("SUBSCRIBE c") == "[subscribe c 1]");
    CHECK(later.read() == "silent");
  });
}

TEST_CASE("messages and events pass a cut link through other nodes", "[node][pubsub]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    const uint64_t leader = leader_of_data(cluster);
    Talker subscriber(cluster, 4), publisher(cluster, leader);
    CHECK(publisher.ask("CONFIG SET notify-keyspace-events E$") == "OK");
    subscriber.ask("SUBSCRIBE c; SUBSCRIBE __keyevent@0__:set");
    cluster.in_world([&] { cluster.world().network().block(static_cast<uint32_t>(leader), 4, INT64_MAX / 2); });
    CHECK(publisher.ask("PUBLISH c 1; PUBLISH c 2") == "0; 0");
    CHECK(publisher.ask("SET k v") == "OK");
    CHECK(subscriber.read(4) == "[message c 1]; [message c 2]; [message __keyevent@0__:set k]; silent");
  });
}

TEST_CASE("CONFIG SET does not confirm a filter of events that a shard has not heard of", "[node][pubsub]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker subscriber(cluster, 4);
    crash_node(cluster, 1);
    CHECK(subscriber.ask("CONFIG SET notify-keyspace-events E$") == "OK");
    crash_node(cluster, 2);
    CHECK(subscriber.ask("CONFIG SET notify-keyspace-events EA").starts_with("UNCERTAIN most replicas of shard 2"));
  });
}

TEST_CASE("a channel that is revoked while SUBSCRIBE waits is refused", "[node][pubsub]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker admin(cluster, 1), subscriber(cluster, 1);
    CHECK(admin.ask("ACL SETUSER u on >p &c +@all") == "OK");
    CHECK(subscriber.ask("AUTH u p") == "OK");
    cluster.env().clock.sleep_for(cluster.env().scheduler, 2s);
    // This makes the round before the first subscription take long.
    crash_node(cluster, 4, sim::CrashKind::kPowerLoss);
    subscriber.send("SUBSCRIBE c");
    admin.send("ACL SETUSER u resetchannels");
    CHECK(subscriber.read().starts_with("NOPERM"));
  });
}

TEST_CASE("CONFIG SET keeps what another client has set while it waited", "[node]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker slow(cluster, 1), quick(cluster, 1);
    crash_node(cluster, 4, sim::CrashKind::kPowerLoss);
    slow.send("CONFIG SET notify-keyspace-events E$");
    cluster.env().clock.sleep_for(cluster.env().scheduler, 20ms);
    CHECK(quick.ask("CONFIG SET timeout 500") == "OK");
    CHECK(slow.read() == "OK");
    CHECK(quick.ask("CONFIG GET timeout") == "[timeout 500]");
  });
}

TEST_CASE("subscribers are disconnected if the only replica restarts with the first messages or events of its shard",
          "[node][pubsub]") {
  const auto one_replica = [](Config& config) { config.shards = config.replication_factor = 1; };
  const std::pair<const char*, const char*> cases[] = {{"SUBSCRIBE c", "MULTI; INCR n; PUBLISH c 1; EXEC"},
                                                       {"SUBSCRIBE __keyevent@0__:incrby", "INCR n"}};
  for (const auto& [subscribe, write] : cases) {
    with_cluster(one_replica, [&](Cluster& cluster) {
      const uint64_t leader = leader_of_data(cluster);
      Talker subscriber(cluster, 4), writer(cluster, leader);
      CHECK(writer.ask("OBJECT IDLETIME n") == "nil");  // waits for the cluster version
      cluster.env().clock.sleep_for(cluster.env().scheduler, 2s);
      CHECK(subscriber.ask("CONFIG SET notify-keyspace-events E$") == "OK");
      subscriber.ask(subscribe);
      cluster.in_world([&] {
        for (uint32_t node = 1; node <= Cluster::kNodes; ++node)
          if (node != leader) cluster.world().network().block(static_cast<uint32_t>(leader), node, INT64_MAX / 2);
      });
      writer.send(write);
      cluster.env().clock.sleep_for(cluster.env().scheduler, 100ms);
      crash_node(cluster, leader, sim::CrashKind::kPowerLoss);
      cluster.in_world([&] {
        for (uint32_t node = 1; node <= Cluster::kNodes; ++node)
          if (node != leader) cluster.world().network().reset(static_cast<uint32_t>(leader), node);
        cluster.world().network().heal();
        cluster.boot(leader);
      });
      CHECK(subscriber.read() == "closed");
      CHECK(Talker(cluster, 4).ask("GET n") == "1");
    });
  }
}

TEST_CASE("subscribers are disconnected if a script commits and its node dies with the message", "[node][pubsub]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    const uint64_t leader = leader_of_data(cluster);
    Talker subscriber(cluster, leader), reader(cluster, leader), publisher(cluster, 4);
    CHECK(subscriber.ask("SUBSCRIBE c") == "[subscribe c 1]");
    CHECK(publisher.ask("MULTI; INCR n; PUBLISH c 1; EXEC") == "OK; QUEUED; QUEUED; [1 1]");
    CHECK(subscriber.read(2) == "[message c 1]; silent");
    cluster.in_world([&] { cluster.world().network().block(static_cast<uint32_t>(leader), 4, INT64_MAX / 2); });
    publisher.send("MULTI; INCR n; PUBLISH c 2; EXEC");
    while (reader.ask("GET n") != "2") continue;
    crash_node(cluster, 4, sim::CrashKind::kPowerLoss);
    CHECK(subscriber.read() == "closed");
  });
}

TEST_CASE("a subscriber that does not read is disconnected at its bound", "[node][pubsub]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker slow(cluster, 1);
    constexpr int kPatterns = 8;
    for (int stars = 1; stars <= kPatterns; ++stars) slow.ask("PSUBSCRIBE " + std::string(stars, '*'));
    const std::string message(limits::kMaxSubscriberBytes / kPatterns * 2 / 5, 'm');
    for (int sent = 0; sent < 2; ++sent) CHECK(cluster.ask(1, {"PUBLISH", "c", message}).integer == kPatterns);
    CHECK(cluster.ask(1, {"PUBLISH", "c", message}).integer == kPatterns / 2);  // the bound is at two and a half
    CHECK(cluster.ask(1, {"PUBLISH", "c", "m"}).integer == 0);
  });
}

TEST_CASE("a subscriber whose pattern backtracks is disconnected, and others get the message", "[node][pubsub]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker costly(cluster, 1), plain(cluster, 1);
    costly.ask("PSUBSCRIBE *" + std::string(500, 'a') + "b*");
    plain.ask("PSUBSCRIBE *a");
    CHECK(cluster.ask(2, {"PUBLISH", std::string(2000, 'a'), "m"}).integer == 1);
    CHECK(costly.read() == "closed");
    CHECK(plain.read().ends_with("a m]"));
  });
}
