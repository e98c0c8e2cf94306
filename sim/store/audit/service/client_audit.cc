#include "sim/store/audit/service/client_audit.h"

#include <fmt/format.h>

#include "core/base/hash.h"
#include "sim/store/drills/payloads.h"

namespace mneme::sim {

namespace {

// In the templates, {0} is the key, {1} the number of elements, and {2} their range, as in 3..4.
struct WaitForm {
  std::string_view wait;
  std::string_view reply;
  size_t most = 1;  // elements that the command can take
};
struct AwaitedType {
  std::string_view add;  // one element, {1}
  std::vector<WaitForm> forms;
};

AwaitedType draw_awaited_type(KvPlayer& player) {
  switch (player.draw(3)) {
    case 0:
      return {"RPUSH {0} e{1}",
              {{"BLPOP {0}x {0} 0", "['{0}' <{2}:'e#'>]"},
               {"BLMOVE {0} {0}y LEFT LEFT 0", "<{2}:'e#'>"},
               {"BLMPOP 0 2 {0} {0}x LEFT COUNT {1}", "['{0}' [<{2}:'e#'>]]", 3}}};
    case 1:
      return {"ZADD {0} {1} e{1}",
              {{"BZPOPMIN {0} {0}x 1000", "['{0}' <{2}:'e#' '#'>]"},
               {"BZMPOP 0 1 {0} MIN COUNT {1}", "['{0}' [<{2}:['e#' '#']>]]", 3}}};
    default:
      return {"XADD {0} {1} f v",
              {{"XREADGROUP GROUP g c COUNT {1} BLOCK 0 STREAMS {0} >", "[['{0}' [<{2}:['#-0' ['f' 'v']]>]]]", 3}}};
  }
}

// Lines that disturb the waiters of a shard, but must not change their order.
std::string draw_disturbance(KvPlayer& player, const Options& options, const shard::Shard& shard) {
  const std::string sleep = fmt::format("sleep {}\n", 4 * options[KvOption::election_timeout]);
  const size_t choice = player.draw(4);
  if (choice > 0) return choice == 1 ? sleep : "";
  const NodeId to = shard.configuration()[player.draw(shard.configuration().size())].replica.node;
  return fmt::format("MNEME.TRANSFER {} {} -> ...\n{}", shard.group().value, to.value, sleep);
}

Transcript draw_waiters(KvPlayer& player, const Options& options, const shard::Map& map, size_t nodes) {
  constexpr std::string_view kKey = "{waiters}%q";
  const AwaitedType type = draw_awaited_type(player);
  const size_t last = 3 + player.draw(4);
  const size_t leaver = 2 + player.draw(2 * last);
  // Otherwise only one waiter at a time gets elements: an attempt that a small limit refuses loses its turn, and
  // waiters of one node that have turns together keep their order only if fibers do, which a simulated schedule need
  // not.
  const bool has_room = nodes >= 3 && options["forwards"] > 8 && options[KvOption::uncommitted] > 8192;
  const std::string pause = fmt::format("sleep {}\n", 2 * options[KvOption::heartbeat]);
  std::string lines, serving, adds, replies;
  if (type.add.starts_with('X')) lines = fmt::format("XGROUP CREATE {} g 0 MKSTREAM -> +OK\n", kKey);
  for (size_t waiter = 2, next = 1; waiter <= last; ++waiter) {
    const WaitForm& form = type.forms[player.draw(type.forms.size())];
    const size_t count = 1 + player.draw(form.most);
    auto filled = [&](std::string_view text, size_t number) {
      return fmt::format(fmt::runtime(text), kKey, number, fmt::format("{}..{}", next, next + count - 1));
    };
    lines += fmt::format("@{} {}\n{}", waiter, filled(form.wait, count), pause);
    if (waiter == leaver) {
      serving.insert(0, fmt::format("@{} close\n{}", waiter, pause));
    } else {
      replies += fmt::format("@{} -> {}\n", waiter, filled(form.reply, count));
      for (size_t nth = 0; nth < count; ++nth) adds += filled(type.add, next++) + " -> +QUEUED\n";
    }
    if (waiter == last || !has_room || player.draw(3) == 0)
      serving += fmt::format("MULTI -> +OK\n{}EXEC -> [...]\n{}", std::exchange(adds, {}), std::exchange(replies, {}));
  }
  lines += draw_disturbance(player, options, *map.shard(map.owner_of(slot_of(kKey))));
  Transcript transcript = transcript_of(lines + serving);
  transcript.name = "waiters are served in order";
  transcript.apart = transcript.retried = true;
  return transcript;
}

// The replies exceed the send window. A node waits ten seconds for a client that reads nothing.
Transcript slow_readers(const Options& options) {
  constexpr int kReplies = 40;
  const std::string name = fmt::format("<{}x>", options[KvOption::send_window] * 40);
  std::string lines = "@2 CLIENT ID -> :=&\n";
  for (const int reader : {2, 3, 4}) lines += fmt::format("@{} CLIENT SETNAME {} -> +OK\n", reader, name);
  for (const int reader : {2, 3, 4})
    lines += fmt::format("@{} raw <1..{}:CLIENT GETNAME\\n>QUIT\\n\n", reader, kReplies);
  lines += "sleep 500\n@4 close\nsleep 6000\nCLIENT LIST ID & -> 'id=& ...'\n";
  for (int nth = 0; nth < kReplies; ++nth) lines += fmt::format("@3 -> '{}'\n", name);
  Transcript transcript = transcript_of(lines + "@3 -> +OK\nuntil CLIENT LIST ID & -> ''");
  transcript.name = "slow readers";
  transcript.retried = true;
  return transcript;
}

// `is_strict`: the node has with_strict_flags().
Result<void> audit_keyspace(KvPlayer& player, uint32_t machine, NodeId node, const shard::Map& map, bool is_strict) {
  constexpr int kKeys = 12;
  constexpr int kExpiring = 4;
  return player.repeat([&]() -> Result<void> {
    std::string lines = is_strict ? "AUTH secret -> +OK\n" : "";
    lines += "SELECT 13 -> +OK\n";
    int keys = 0;
    int expiring = 0;
    for (int nth = 1; nth <= kKeys; ++nth) {
      const std::string key = fmt::format("counted{}", nth);
      lines += fmt::format("SET {} v{} -> +OK\n", key, nth <= kExpiring ? " EX 955000000" : "");
      if (map.shard(map.owner_of(slot_of(key)))->last_report.leader != node) continue;
      ++keys;
      expiring += nth <= kExpiring;
    }
    if (keys > 0)
      lines += fmt::format("INFO keyspace -> '...db13:keys={},expires={},avg_ttl={}\\r\\n...'\n", keys, expiring,
                           expiring > 0 ? "95<10?>" : "0");
    const int listed = is_strict ? keys : kKeys;
    lines += fmt::format("DBSIZE -> :{}\nKEYS * -> [{}]\nSCAN 0 COUNT 10000 -> ['...' [{}]]\n", listed,
                         listed > 0 ? fmt::format("<1..{}:'...'>", listed) : "", listed > 0 ? "..." : "");
    if (map.shards().size() == 2)
      lines += fmt::format("MULTI -> +OK\nDBSIZE -> {}\nDISCARD -> +OK\n",
                           listed > 0 ? "+QUEUED" : "-ERR ...--keyspace led...");
    Transcript transcript = transcript_of(lines + fmt::format("DEL <1..{0}:counted#> -> :{0}", kKeys));
    transcript.retried = true;
    TRY(player.play(transcript, machine));
    return {};
  });
}

// Transcripts may have left keys there.
Result<void> clear_counted_database(KvPlayer& player) {
  return player.complete(transcript_of("SELECT 13 -> +OK\nFLUSHDB -> +OK"));
}

}  // namespace

Result<void> audit_clients(KvPlayer& player, const Options& options, const KvNodes& nodes, const KvCluster& cluster,
                           const shard::Map& map) {
  constexpr int kPayloads = 4;
  constexpr int64_t kLargestFilledWindowKib = 256;
  for (int nth = 0; nth < kPayloads; ++nth)
    TRY(player.complete(transcript_of(draw_restore_lines(player.draw(UINT32_MAX)))));
  if (player.draw(2) == 0) TRY(player.complete(draw_waiters(player, options, map, cluster.serving().size())));
  const int64_t window = options[KvOption::send_window];
  if (window <= kLargestFilledWindowKib && player.draw(window < kLargestFilledWindowKib ? 3 : 20) == 0)
    TRY(player.complete(slow_readers(options)));
  TRY(clear_counted_database(player));
  const std::vector<uint32_t> serving = cluster.serving();
  if (serving.empty() || player.draw(3) != 0) return {};
  const uint32_t machine = serving[player.draw(serving.size())];
  return audit_keyspace(player, machine, nodes.id(machine), map, false);
}

node::Config with_strict_flags(node::Config flags) {
  flags.password = "secret";
  flags.max_clients = 4;
  flags.max_buffered_bytes = 100 * limits::kKiB;
  flags.unlock_default = flags.led_keyspace = true;
  flags.secrets = {"the next secret of the cluster", flags.secrets.front()};
  return flags;
}

Result<void> audit_strict_node(KvPlayer& player, uint32_t machine, NodeId node, const shard::Map& map) {
  for (const Transcript& transcript : built_in_transcripts())
    if (transcript.flags) TRY(player.complete(transcript, machine));
  return audit_keyspace(player, machine, node, map, true);
}

Result<void> audit_full_node(KvPlayer& player, uint32_t machine, NodeId node, const shard::Map& map,
                             const std::function<void(bool)>& fill_disk) {
  constexpr std::string_view kRefusals = R"x(
until SET {{full}}a 1 -> -{0}
MULTI -> +OK
INCR {{full}}a -> -{0}
EXEC -> -EXECABORT ...
@2 sexp ((Set (String {{full}}a) (Num 1))) -> ((Error "{0}"))
DEL {{full}}a -> :?
GET {{full}}a -> nil)x";
  const bool of_disk = player.draw(3) != 0;
  // A session cannot leave the memory, so it fills a budget of one byte.
  if (!of_disk) {
    TRY(player.complete(
        transcript_of("SESSION OPEN -> :=&\nSESSION RESUME & -> +OK\nSESSION SEQ 1 -> +OK\nDEL {full}a -> :0")));
    TRY(player.complete(transcript_of("CONFIG SET maxmemory 1 -> +OK"), machine));
  }
  Transcript refusals =
      transcript_of(fmt::format(kRefusals, of_disk ? "OOM disk full: ..." : "OOM command not allowed ..."));
  Transcript status =
      transcript_of(of_disk ? "INFO -> '...aof_last_write_status:err...disk_free_bytes:...disk_full:1...'"
                            : R"(MNEME.STATUS -> '..."disk_full":false,..."full":true,...')");
  refusals.retried = status.retried = true;
  TRY(player.repeat([&]() -> Result<void> {
    if (!member_on(map.shard(map.owner_of(slot_of("{full}")))->configuration(), node)) return {};
    fill_disk(of_disk);
    TRY(player.play(refusals, machine));
    TRY(player.play(status, machine));
    TRY(player.play(refusals));
    return {};
  }));
  fill_disk(false);
  TRY(player.complete(transcript_of("CONFIG SET maxmemory 0 -> +OK"), machine));
  return player.complete(transcript_of("sleep 1200\nSET {full}a 1 -> +OK\nDEL {full}a -> :?"));
}

Result<void> occupy_node(KvPlayer& player, uint32_t machine) {
  return player.complete(transcript_of(R"(
@1 BLPOP ~a 0
@2 SUBSCRIBE ~a
@3 raw MULTI\nSET ~a 1\n
@4 raw *2\r\n$4\r\nECHO\r\n$100\r\nhalf
@5 raw \x00\x00
@6
sleep 1000000)"),
                         machine);
}

}  // namespace mneme::sim
