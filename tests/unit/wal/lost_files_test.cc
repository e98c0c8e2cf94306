// Tests recovery after damage to whole blocks of 4 KiB, and with files that are missing or too short. Each time the log
// has all its content, or is suspect with all its votes, or is refused with the name of a file that was harmed.
#include <fmt/format.h>

#include <algorithm>

#include "core/wal/segment_file.h"
#include "tests/test.h"
#include "tests/unit/wal/world.h"

using namespace mneme;
using namespace mneme::wal;
using namespace mneme::wal::test;

namespace {

constexpr GroupId kGroup(1);
constexpr uint64_t kEntries = 24;

struct Stopped {
  MemoryDisk::State disk;
  std::vector<std::string> files;
  raft::HardState vote;
};

raft::Entry nth_entry(uint64_t index) { return entry(index, 1, std::string(600, static_cast<char>('a' + index))); }

// A log of several segments and a prepared one, with a vote after every fifth entry, after an orderly stop.
Stopped stopped_log() {
  World w;
  Stopped stopped;
  w.run([&] {
    auto log = w.opened();
    Batch batch;
    for (uint64_t i = 1; i <= kEntries; ++i) {
      append_entry(*log, batch, kGroup, nth_entry(i));
      if (i % 5 != 0) continue;
      batch.clear();
      stopped.vote = {Term(i), ReplicaId(1 + i % 3)};
      batch.hard_state(kGroup, stopped.vote);
      REQUIRE(log->append(batch).has_value());
    }
    REQUIRE(log->prepare_next().has_value());
    REQUIRE(log->anchor_end().has_value());
    REQUIRE(log->segments().size() >= 4);
  });
  stopped.disk = w.disk.state;
  stopped.files = w.disk.files();
  return stopped;
}

enum class Start : uint8_t { kWhole, kSuspect, kRefused };

struct Harmed : World {
  Harmed(const Stopped& stopped, bool peers, uint64_t seed = 1) : World(seed), vote(stopped.vote) {
    disk.state = stopped.disk;
    options.has_peers = peers;
    options.must_exist = options.must_have_anchor = true;
  }
  void lose(const std::string& file) {
    disk.state.names.erase(file);
    disk.state.durable_names.erase(file);
    harmed.push_back(file);
  }
  template <class F>
  void change(const std::string& file, F how) {
    how(disk.inode(file).cache);
    how(disk.inode(file).durable);
    harmed.push_back(file);
  }

  Start start() {
    auto log = open();
    if (!log) {
      const std::string& message = log.error().message;
      INFO(message);
      REQUIRE(log.error().code == ErrorCode::kCorrupt);
      REQUIRE(
          (disk.files().empty() || std::ranges::any_of(harmed, [&](auto& file) { return message.contains(file); })));
      return Start::kRefused;
    }
    const auto groups = (*log)->take_recovered();
    REQUIRE(groups.size() == 1);
    REQUIRE(groups[0].hard_state == vote);
    entries = groups[0].entries.size();
    for (uint64_t i = 0; i < entries; ++i) REQUIRE(same(groups[0].entries[i], nth_entry(i + 1)));
    if (!options.accept_loss) REQUIRE((groups[0].suspect ? options.has_peers : entries == kEntries));
    return groups[0].suspect ? Start::kSuspect : Start::kWhole;
  }
  // Also requires that the next start comes to the same result.
  Start start_twice() {
    Start first = Start::kWhole;
    run([&] {
      first = start();
      REQUIRE(start() == first);
    });
    return first;
  }

  raft::HardState vote;
  std::vector<std::string> harmed;
  uint64_t entries = 0;  // after the last start()
};

}  // namespace

TEST_CASE("peers can restore a log after any block has become garbage, zeros or unreadable", "[wal]") {
  const Stopped stopped = stopped_log();
  for (const bool peers : {false, true})
    for (const std::string& file : stopped.files)
      for (size_t at = 0; at < stopped.disk.inodes.at(stopped.disk.names.at(file)).cache.size(); at += 4096)
        for (const int filling : {0x5a, 0, -1}) {
          CAPTURE(peers, file, at, filling);
          Harmed w(stopped, peers);
          w.change(file, [&](Bytes& bytes) { std::fill_n(&bytes[at], 4096, static_cast<uint8_t>(filling)); });
          for (size_t sector = at; filling < 0 && sector < at + 4096; sector += kSector)
            w.disk.make_unreadable(file, sector);
          const Start start = w.start_twice();
          if (peers) CHECK(start != Start::kRefused);
          if (file.contains("anchor") || file == stopped.files.back()) CHECK(start == Start::kWhole);
        }
}

TEST_CASE("no set of missing files loses an entry unnoticed", "[wal]") {
  const Stopped stopped = stopped_log();
  for (const bool peers : {false, true})
    for (uint64_t set = 1; set < uint64_t{1} << stopped.files.size(); ++set) {
      Harmed w(stopped, peers);
      for (size_t i = 0; i < stopped.files.size(); ++i)
        if (set >> i & 1) w.lose(stopped.files[i]);
      CAPTURE(peers, w.harmed);
      const bool has_anchor = (set & 3) != 3;
      const Start start = w.start_twice();
      if (peers && has_anchor) CHECK(start != Start::kRefused);
    }
}

TEST_CASE("a file that has lost its end is restored or named", "[wal]") {
  const Stopped stopped = stopped_log();
  for (const bool peers : {false, true})
    for (const std::string& file : stopped.files)
      for (const size_t size : {0, 100, 2048}) {
        CAPTURE(peers, file, size);
        Harmed w(stopped, peers);
        w.change(file, [&](Bytes& bytes) { bytes.resize(size); });
        const Start start = w.start_twice();
        if (peers) CHECK(start != Start::kRefused);
      }
}

TEST_CASE("a log from before the anchor notices a missing or empty last segment by the prepared one", "[wal]") {
  const Stopped stopped = stopped_log();
  Harmed w(stopped, false);
  w.options.must_have_anchor = false;
  for (const std::string& file : {stopped.files[0], stopped.files[1]}) w.lose(file);
  if (GENERATE(false, true))
    w.lose(stopped.files.end()[-2]);
  else
    w.change(stopped.files.end()[-2], [](Bytes& bytes) { bytes.clear(); });
  CHECK(w.start_twice() == Start::kRefused);
}

TEST_CASE("a log that is damaged while it is created is created again", "[wal]") {
  World w;
  w.options.has_peers = true;
  w.run([&] {
    w.opened().reset();
    for (const char* anchor : {"wal/anchor-1", "wal/anchor-2"}) REQUIRE(w.disk.remove(anchor).has_value());
    std::fill_n(w.disk.inode(path_of(1)).cache.begin(), 4096, 0x5a);
    CHECK_FALSE(w.opened()->unknown_groups_suspect());
  });
}

TEST_CASE("an accepted loss keeps the entries before the missing segment", "[wal]") {
  const Stopped stopped = stopped_log();
  Harmed w(stopped, false);
  w.lose(path_of(3));
  w.run([&] {
    w.options.accept_loss = true;
    CHECK(w.start() == Start::kWhole);
    CHECK(w.entries > kEntries / 3);
    CHECK(w.entries < kEntries);
    w.options.accept_loss = false;
    CHECK(w.opened()->take_recovered().at(0).entries.size() == w.entries);
  });
}

TEST_CASE("the repair of lost segments survives a crash at any disk operation", "[wal]") {
  const Stopped stopped = stopped_log();
  const uint64_t last = stopped.files.size() - 3;
  for (const auto kind : {MemoryDisk::Crash::kKill, MemoryDisk::Crash::kPowerLoss})
    for (const auto& [from, to] : {std::pair<uint64_t, uint64_t>{1, 1}, {2, 2}, {last, last + 1}, {1, last + 1}})
      for (uint64_t operation = 1, crashed = 1; crashed != 0; ++operation) {
        CAPTURE(from, to, operation);
        Harmed w(stopped, true, operation);
        for (uint64_t segment = from; segment <= to; ++segment) w.lose(path_of(segment));
        w.run([&] {
          w.disk.crash_at(operation, kind);
          try {
            static_cast<void>(w.open());
            crashed = 0;
          } catch (const fiber::Cancelled&) {
            crashed = 1;
          }
          w.disk.restart();
          CHECK(w.start() == Start::kSuspect);
        });
      }
}

TEST_CASE("the votes survive if a repair is damaged before the anchor has named it", "[wal]") {
  const Stopped stopped = stopped_log();
  Harmed w(stopped, true);
  w.lose(path_of(2));
  w.run([&] {
    REQUIRE(w.start() == Start::kSuspect);
    for (const std::string& anchor : {stopped.files[0], stopped.files[1]})
      w.change(anchor, [&](Bytes& bytes) { bytes = stopped.disk.inodes.at(stopped.disk.names.at(anchor)).cache; });
    w.change(w.disk.files().back(), [](Bytes& bytes) { std::fill_n(&bytes[kSegmentHeaderBytes], 2 * kSector, 0x5a); });
    CHECK(w.start() == Start::kSuspect);
  });
}

TEST_CASE("a segment that a repair has emptied does not pass for the end of the log", "[wal]") {
  Harmed w(stopped_log(), true);
  w.change(path_of(3), [](Bytes& bytes) { std::fill(bytes.begin() + kSegmentHeaderBytes, bytes.end(), 0); });
  w.run([&] {
    REQUIRE(w.start() == Start::kSuspect);
    for (const std::string& file : w.disk.files())
      if (file.contains("anchor") || file > path_of(3)) w.lose(file);
    CHECK(w.start() == Start::kRefused);
  });
}

TEST_CASE("the decoder of anchors refuses every changed or shortened one", "[wal]") {
  const Anchor anchor{{ClusterId(1), NodeId(2), Incarnation(3)}, 4, {5, 6}, Bytes(72, 7)};
  const Bytes bytes = encode(anchor);
  CHECK(decode_anchor(bytes) == anchor);
  for (size_t at = 0; at < 68 + anchor.summary.size(); ++at) {
    Bytes changed = bytes;
    changed[at] ^= static_cast<uint8_t>(mix(at) | 1);
    CHECK_FALSE(decode_anchor(changed).has_value());
    CHECK_FALSE(decode_anchor(ByteView(bytes).first(at)).has_value());
  }
}

TEST_CASE("a repair does not bring back the checkpoint of a replica that was emptied in a lost segment", "[wal]") {
  Harmed w(stopped_log(), true);
  w.run([&] {
    auto log = w.opened();
    Batch batch;
    batch.checkpoint(kGroup, {LogIndex(kEntries), Term(1)}, 5);
    REQUIRE(log->append(batch).has_value());
    const uint64_t with_checkpoint = log->segments().back().number;
    for (uint64_t i = kEntries + 1; log->segments().back().number == with_checkpoint; ++i)
      append_entry(*log, batch, kGroup, nth_entry(i));
    batch.clear();
    batch.forget(kGroup);
    batch.hard_state(kGroup, w.vote);
    REQUIRE(log->append(batch).has_value());
    const std::string newest = segment_path(w.options.directory, log->segments().back().number);
    log.reset();
    w.lose(newest);
    for (int start = 0; start < 2; ++start) {
      const GroupState state = w.opened()->take_recovered().at(0);
      CHECK(state.checkpoint_id == 0);
      CHECK(state.entries.empty());
      CHECK(state.hard_state == w.vote);
    }
  });
}
