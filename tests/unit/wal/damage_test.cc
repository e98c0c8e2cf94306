// Tests how recovery handles torn frames, flipped bits and unreadable sectors, in the last frame and before it.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "core/store/probes.h"
#include "core/wal/replay.h"
#include "core/wal/segment_file.h"
#include "tests/test.h"
#include "tests/unit/wal/world.h"

using namespace mneme;
using namespace mneme::wal;
using namespace mneme::wal::test;

namespace {

constexpr GroupId kOne(1);
constexpr GroupId kTwo(2);

// A log of one segment. Frame 1 is the summary; make_sample() appends frames 2 to 6.
struct Sample {
  MemoryDisk::State disk;
  std::vector<std::vector<GroupState>> after;  // the groups after frame n, at index n
  std::vector<uint64_t> end;                   // the offset where frame n ends, at index n
};

Sample make_sample() {
  World w;
  Sample sample;
  sample.after.resize(2);
  sample.end = {0, 1024 + 512};
  w.run([&] {
    auto log = w.opened();
    sample.end[1] = log->append_offset();
    Batch batch;
    auto step = [&] {
      if (!log->append(batch)) throw std::runtime_error("append");
      batch.clear();
      sample.end.push_back(log->append_offset());
    };
    auto e1 = entry(1, 1, "one");
    auto e2 = entry(2, 1, std::string(700, '2'));
    auto e3 = entry(3, 2, std::string(600, '\0'));
    auto f1 = entry(1, 5, "other");
    batch.hard_state(kOne, {Term(1), ReplicaId(1)});
    batch.entries(kOne, 0, std::span(&e1, 1));
    step();
    batch.entries(kOne, 0, std::span(&e2, 1));
    step();
    batch.hard_state(kOne, {Term(2), ReplicaId(3)});
    batch.hard_state(kTwo, {Term(5), ReplicaId(2)});
    batch.entries(kTwo, 0, std::span(&f1, 1));
    step();
    batch.entries(kOne, 0, std::span(&e3, 1));
    step();
    auto e4 = entry(4, 2, "last");
    batch.entries(kOne, 0, std::span(&e4, 1));
    step();
    GroupState one{.group = kOne, .hard_state = {Term(1), ReplicaId(1)}, .entries = {e1}};
    sample.after.push_back({one});
    one.entries.push_back(e2);
    sample.after.push_back({one});
    one.hard_state = {Term(2), ReplicaId(3)};
    GroupState two{.group = kTwo, .hard_state = {Term(5), ReplicaId(2)}, .entries = {f1}};
    sample.after.push_back({one, two});
    one.entries.push_back(e3);
    sample.after.push_back({one, two});
    one.entries.push_back(e4);
    sample.after.push_back({one, two});
  });
  sample.disk = w.disk.state;
  return sample;
}

bool same_entries(const std::vector<raft::Entry>& a, const std::vector<raft::Entry>& b) {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(), same);
}

bool same_groups(const std::vector<GroupState>& a, const std::vector<GroupState>& b) {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(), [](const GroupState& x, const GroupState& y) {
    return x.group == y.group && x.hard_state == y.hard_state && same_entries(x.entries, y.entries);
  });
}

bool any_suspect(const std::vector<GroupState>& groups) {
  return std::any_of(groups.begin(), groups.end(), [](const GroupState& g) { return g.suspect; });
}

// Whether a repair kept what it must keep: every group is suspect, has its final hard state, and has a prefix of its
// final entries.
bool sound_repair(const std::vector<GroupState>& groups, const std::vector<GroupState>& final_groups) {
  if (groups.size() > final_groups.size()) return false;
  for (const GroupState& wanted : final_groups) {
    auto it = std::find_if(groups.begin(), groups.end(), [&](const GroupState& g) { return g.group == wanted.group; });
    if (it == groups.end()) return false;
    if (!it->suspect || it->hard_state != wanted.hard_state || it->entries.size() > wanted.entries.size()) return false;
    if (!std::equal(it->entries.begin(), it->entries.end(), wanted.entries.begin(), same)) return false;
  }
  return true;
}

const std::string kPath = path_of(1);

// Leaves the log as release 764077c wrote it, so that recovery has only the frames to judge by.
void remove_anchor(World& w) {
  for (const char* file : {"wal/anchor-1", "wal/anchor-2"}) {
    w.disk.state.names.erase(file);
    w.disk.state.durable_names.erase(file);
  }
}

// Whether the byte at `at` belongs to one of two copies, so that damage there loses nothing: the segment's header, the
// last sector of frames 2 and 4 (state records and tail), or the tail of frames 3 and 5.
bool redundant(const Sample& sample, uint64_t at) {
  for (size_t frame : {size_t{2}, size_t{4}})
    if (at >= sample.end[frame] - 512 && at < sample.end[frame]) return true;
  for (size_t frame : {size_t{3}, size_t{5}})
    if (at >= sample.end[frame] - kFrameHeaderBytes && at < sample.end[frame]) return true;
  return at < kSegmentHeaderBytes;
}

}  // namespace

TEST_CASE("a torn last frame is dropped, and all frames before it are recovered", "[wal]") {
  const Sample sample = make_sample();
  for (bool peers : {false, true})
    for (size_t last = 2; last < sample.end.size(); ++last) {
      const uint64_t begin = sample.end[last - 1];
      const size_t sectors = (sample.end[last] - begin) / 512;
      for (uint64_t written = 0; written + 1 < (uint64_t{1} << sectors); ++written) {
        World w;
        w.disk.state = sample.disk;
        w.options.has_peers = peers;
        remove_anchor(w);  // it names frames that this crash never lets be written
        Bytes& bytes = w.disk.inode(kPath).cache;
        std::fill(bytes.begin() + static_cast<ptrdiff_t>(sample.end[last]), bytes.end(), uint8_t{0});
        for (size_t s = 0; s < sectors; ++s)
          if (!(written >> s & 1))
            std::fill_n(bytes.begin() + static_cast<ptrdiff_t>(begin + s * 512), 512, uint8_t{0});
        w.run([&] {
          auto log = w.opened();
          auto groups = log->take_recovered();
          REQUIRE(same_groups(groups, sample.after[last - 1]));
          REQUIRE_FALSE(any_suspect(groups));
          REQUIRE(log->append_offset() == begin);
          REQUIRE(w.trace.times(Probe::torn_tail_dropped) == (written ? 1 : 0));
          // The rest of the torn frame does not reappear after another frame is written over its beginning.
          Batch batch;
          append_entry(*log, batch, GroupId(9), entry(1, 1, "new"));
          log.reset();
          groups = w.opened()->take_recovered();
          REQUIRE(groups.back().group == GroupId(9));
          groups.pop_back();
          REQUIRE(same_groups(groups, sample.after[last - 1]));
        });
      }
    }
}

TEST_CASE("a dropped frame does not reappear after a power loss, even if the sync that dropped it failed", "[wal]") {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    World w(seed);
    w.options.has_peers = true;
    w.run([&] {
      Batch batch;
      uint64_t torn = 0;
      {
        auto log = w.opened();
        append_entry(*log, batch, kOne, entry(1, 1, "kept"));
        torn = log->append_offset();
        append_entry(*log, batch, kOne, entry(2, 1, std::string(3000, 't')));
      }
      MemoryDisk::Inode& node = w.disk.inode(kPath);
      for (Bytes* bytes : {&node.cache, &node.durable})
        std::fill_n(bytes->begin() + static_cast<ptrdiff_t>(torn + 1024), 512, uint8_t{0});
      w.disk.fail_sync_at(w.disk.syncs + 1);
      REQUIRE(w.open().error().code == ErrorCode::kIo);  // the page cache has the zeros, and considers them clean
      {
        auto log = w.opened();
        append_entry(*log, batch, kOne, entry(2, 2, "new"));
      }
      w.disk.crash(MemoryDisk::Crash::kPowerLoss);
      w.disk.restart();
      auto groups = w.opened()->take_recovered();
      REQUIRE(groups.size() == 1);
      REQUIRE(groups[0].entries.size() == 2);
      REQUIRE_FALSE(groups[0].suspect);
    });
  }
}

TEST_CASE("a single flipped bit never changes the recovered content unnoticed", "[wal]") {
  const Sample sample = make_sample();
  const auto& all = sample.after.back();
  for (bool peers : {false, true}) {
    size_t harmless = 0, suspect = 0, refused = 0;
    for (uint64_t at = 0; at < 8192; ++at) {
      World w;
      w.disk.state = sample.disk;
      w.options.has_peers = peers;
      w.disk.flip(kPath, at, static_cast<unsigned>(mix(at) % 8));
      w.run([&] {
        auto log = w.open();
        if (!log) {
          REQUIRE(log.error().code == ErrorCode::kCorrupt);
          REQUIRE(log.error().message.find(kPath) == 0);
          ++refused;
          REQUIRE_FALSE(peers);  // with peers, damage to a single sector can always be repaired
          REQUIRE(at >= 1024);
          REQUIRE(at < sample.end.back() + kSector);  // a bit behind the last frame looks like a damaged next frame
          return;
        }
        auto groups = (*log)->take_recovered();
        if (any_suspect(groups)) {
          REQUIRE(peers);
          REQUIRE(sound_repair(groups, all));
          ++suspect;
        } else {
          REQUIRE(same_groups(groups, all));
          REQUIRE((redundant(sample, at) || at >= sample.end.back()));
          ++harmless;
        }
        // A second recovery has the same result.
        log->reset();
        auto again = w.opened()->take_recovered();
        REQUIRE(same_groups(again, groups));
        REQUIRE(any_suspect(again) == any_suspect(groups));
      });
    }
    CAPTURE(harmless, suspect, refused);
    CHECK(harmless > 0);
    CHECK((suspect > 0) == peers);
    CHECK((refused > 0) == !peers);
  }
}

TEST_CASE("an unreadable sector counts as damage, never as the end of the log", "[wal]") {
  const Sample sample = make_sample();
  for (uint64_t at = 0; at < 8192; at += 512) {
    World w;
    w.disk.state = sample.disk;
    w.options.has_peers = true;
    w.disk.make_unreadable(kPath, at);
    w.run([&] {
      auto log = w.opened();
      auto groups = log->take_recovered();
      CAPTURE(at);
      if (!any_suspect(groups)) {
        CHECK(same_groups(groups, sample.after.back()));
        CHECK((redundant(sample, at) || at > sample.end.back()));
      } else {
        CHECK(sound_repair(groups, sample.after.back()));
      }
    });
  }
}

TEST_CASE("a log whose creation was interrupted has held no vote, so damage does not end it", "[wal]") {
  World w;
  w.options.has_peers = true;
  w.run([&] { REQUIRE(w.open().has_value()); });
  remove_anchor(w);
  for (const size_t sector : {3, 4}) w.disk.flip(kPath, sector * kSector + 200, 0);
  w.options.must_exist = GENERATE(false, true);
  w.run([&] { CHECK(w.open().has_value() != w.options.must_exist); });
}

TEST_CASE("a log is refused if a damaged frame may have held the only record of a vote", "[wal]") {
  const Sample sample = make_sample();
  // Frame 4 has hard states in its first sector, and their copies in its last one. Both are damaged.
  for (size_t last : {size_t{4}, size_t{6}}) {
    World w;
    w.disk.state = sample.disk;
    w.options.has_peers = true;
    remove_anchor(w);
    Bytes& bytes = w.disk.inode(kPath).cache;
    std::fill(bytes.begin() + static_cast<ptrdiff_t>(sample.end[last]), bytes.end(), uint8_t{0});
    w.disk.flip(kPath, sample.end[3] + 8, 0);
    w.disk.flip(kPath, sample.end[4] - 8, 0);
    w.run([&] {
      auto log = w.open();
      REQUIRE_FALSE(log.has_value());
      CHECK(log.error().code == ErrorCode::kCorrupt);
      CHECK(log.error().message.find("must not vote again") != std::string::npos);
    });
  }
}

TEST_CASE("a repair that is interrupted by a crash at any disk operation is completed by the next start", "[wal]") {
  const Sample sample = make_sample();
  for (auto kind : {MemoryDisk::Crash::kKill, MemoryDisk::Crash::kPowerLoss})
    for (uint64_t where : {sample.end[2] + 9, sample.end[3] + 9, sample.end[5] + 9, sample.end[4] + 200})
      for (uint64_t operation = 1;; ++operation) {
        World w(operation);
        w.disk.state = sample.disk;
        w.options.has_peers = true;
        w.disk.flip(kPath, where, 3);
        bool crashed = false;
        w.run([&] {
          w.disk.crash_at(operation, kind);
          try {
            static_cast<void>(w.open());
          } catch (const fiber::Cancelled&) {
            crashed = true;
          }
          w.disk.restart();
          for (int life = 0; life < 2; ++life) {
            auto log = w.opened();
            auto groups = log->take_recovered();
            CAPTURE(where, operation, life);
            REQUIRE(sound_repair(groups, sample.after.back()));
            REQUIRE(log->unknown_groups_suspect());
            log.reset();
            w.disk.crash(MemoryDisk::Crash::kPowerLoss);
            w.disk.restart();
          }
        });
        if (!crashed) break;
      }
}

TEST_CASE("a repair that was written incompletely and then damaged does not hide the damage that it was made for",
          "[wal]") {
  const Sample sample = make_sample();
  World w;
  w.disk.state = sample.disk;
  w.options.has_peers = true;
  w.disk.flip(kPath, sample.end[2] + 9, 1);
  w.run([&] {
    { auto log = w.opened(); }
    Bytes& bytes = w.disk.inode(path_of(2)).cache;
    std::fill(bytes.begin() + 1024 + 512, bytes.end(), uint8_t{0});
    w.disk.flip(path_of(2), 1024 + 9, 1);
    CHECK(sound_repair(w.opened()->take_recovered(), sample.after.back()));
    // A repair that was written completely stays valid if one copy of its records is damaged.
    w.disk.flip(path_of(2), 1024 + 9, 1);
    CHECK(sound_repair(w.opened()->take_recovered(), sample.after.back()));
    CHECK(w.disk.files().back() == path_of(3));
  });
}

TEST_CASE("a repaired log can be repaired again, and its groups stay suspect until a record says otherwise", "[wal]") {
  const Sample sample = make_sample();
  World w;
  w.disk.state = sample.disk;
  w.options.has_peers = true;
  w.run([&] {
    Batch batch;
    w.disk.flip(kPath, sample.end[4] + 9, 1);
    {
      auto log = w.opened();
      CHECK(w.trace.times(Probe::damaged_middle_found) == 1);
      CHECK(log->take_recovered().at(0).entries.size() == 2);
      for (uint64_t i = 3; i <= 12; ++i) append_entry(*log, batch, kOne, entry(i, 7, std::string(400, 'r')));
      append_entry(*log, batch, GroupId(4), entry(1, 1, "a group that may have been there before"));
      CHECK(log->segments().size() == 3);
    }
    w.disk.flip(path_of(2), 2048 + 700, 1);
    {
      auto log = w.opened();
      CHECK_FALSE(w.disk.state.names.contains(path_of(3)));
      CHECK(log->segments().back().number == 4);
      auto groups = log->take_recovered();
      CHECK(groups.at(0).entries.size() >= 2);
      CHECK(groups.at(0).entries.size() < 12);
      CHECK(groups.at(0).suspect);
      CHECK(groups.at(0).hard_state == raft::HardState{Term(2), ReplicaId(3)});
      batch.clear();
      batch.suspect(kOne, false);
      batch.suspect(GroupId(), false);
      REQUIRE(log->append(batch).has_value());
    }
    auto log = w.opened();
    auto groups = log->take_recovered();
    CHECK_FALSE(groups.at(0).suspect);
    CHECK(groups.at(1).suspect);
    CHECK_FALSE(log->unknown_groups_suspect());
  });
}

TEST_CASE("a damaged last frame makes the groups suspect if there are peers, and is refused otherwise", "[wal]") {
  const Sample sample = make_sample();
  for (bool peers : {false, true}) {
    World w;
    w.disk.state = sample.disk;
    w.options.has_peers = peers;
    w.disk.flip(kPath, sample.end[5] + 300, 1);
    w.run([&] {
      auto log = w.open();
      CHECK(w.trace.times(Probe::damaged_tail_found) == 1);
      REQUIRE(log.has_value() == peers);
      if (!peers) {
        CHECK(log.error().code == ErrorCode::kCorrupt);
        CHECK_THAT(log.error().message, Catch::Contains("may have acknowledged writes that no other node has") &&
                                            Catch::Contains("restore a backup into a new node") &&
                                            Catch::Contains("--accept-loss"));
        // The refusal has changed nothing: once the bit is restored, the whole log is recovered.
        w.disk.flip(kPath, sample.end[5] + 300, 1);
        CHECK(same_groups(w.opened()->take_recovered(), sample.after.back()));
        return;
      }
      auto groups = (*log)->take_recovered();
      CHECK(any_suspect(groups));
      CHECK(same_entries(groups.at(0).entries, sample.after[5].at(0).entries));
      CHECK((*log)->segments().size() == 2);
    });
  }
}

TEST_CASE("a log whose loss is accepted continues before the damaged frame, and reports the lost records", "[wal]") {
  const Sample sample = make_sample();
  for (size_t damaged : {size_t{3}, size_t{6}}) {
    CAPTURE(damaged);
    World w;
    w.disk.state = sample.disk;
    w.options.accept_loss = true;
    w.disk.flip(kPath, sample.end[damaged - 1] + 300, 1);
    w.run([&] {
      {
        auto log = w.opened();
        auto groups = log->take_recovered();
        CHECK_FALSE(any_suspect(groups));
        CHECK_FALSE(log->unknown_groups_suspect());
        CHECK(same_entries(groups.at(0).entries, sample.after[damaged - 1].at(0).entries));
        const std::string lines = fmt::format("{}", fmt::join(w.trace.lines, "\n"));
        CHECK_THAT(lines, Catch::Contains(fmt::format("group 1 now ends with entry {}; what came after it is lost",
                                                      groups[0].entries.size())));
        CHECK_THAT(lines, Catch::Contains(damaged == 6 ? "records: 1 or more" : "records: 6 or more"));
        Batch batch;
        append_entry(*log, batch, kOne, entry(groups[0].entries.size() + 1, 9, "after the loss"));
      }
      // The next start does not need accept_loss.
      w.options.accept_loss = false;
      auto groups = w.opened()->take_recovered();
      CHECK(*groups.at(0).entries.back().payload == "after the loss");
    });
  }
}

TEST_CASE("a damaged frame is refused if only one of the groups has no copy on another node", "[wal]") {
  const Sample sample = make_sample();
  World w;
  w.disk.state = sample.disk;
  w.options.has_peers = true;
  w.options.unreplicated_groups = {kTwo};
  w.disk.flip(kPath, sample.end[5] + 300, 1);
  w.run([&] {
    const auto refused = w.open();
    REQUIRE_FALSE(refused.has_value());
    CHECK_THAT(refused.error().message, Catch::Contains("that no other node has"));
    w.options.accept_loss = true;
    const auto groups = w.opened()->take_recovered();
    CHECK(groups.at(0).suspect);
    CHECK_FALSE(groups.at(1).suspect);
  });
}

TEST_CASE("frames behind a torn one are ignored, unless one of them proves that the torn frame was synced", "[wal]") {
  // Three frames, written by hand. The last one declares that all frames up to `synced` were durable.
  for (uint64_t synced : {1u, 2u, 3u}) {
    World w;
    w.options.has_peers = true;
    w.run([&] {
      { auto log = w.opened(); }
      Bytes& bytes = w.disk.inode(path_of(1)).cache;
      Image image{.segment = 1, .log_id = decode_segment_header(ByteView(bytes).first(1024), 1).header->log_id};
      uint64_t offset = 1536;
      uint64_t hash = decode_frame_header(bytes.data() + 1024, HeaderPlace::kFront, 1, image.log_id)->hash;
      uint64_t second = 0;
      for (uint64_t sequence = 2; sequence <= 4; ++sequence) {
        Bytes frame(kFrameHeaderBytes);
        encode_entry(frame, kOne, 0, entry(sequence - 1, 1, std::string(900, 'h')));
        FrameHeader h{.sequence = sequence,
                      .segment = 1,
                      .offset = offset,
                      .previous_hash = hash,
                      .synced_sequence = sequence == 4 ? synced : 1,
                      .records = 1,
                      .log_id = image.log_id};
        seal_frame(frame, h, {}, {});
        std::copy(frame.begin(), frame.end(), bytes.begin() + static_cast<ptrdiff_t>(offset));
        if (sequence == 3) second = offset;
        offset += frame.size();
        hash = h.hash;
      }
      std::fill_n(bytes.begin() + static_cast<ptrdiff_t>(second + 512), 512, uint8_t{0});  // frame 3 is torn
      auto log = w.opened();
      auto groups = log->take_recovered();
      REQUIRE(groups.size() == 1);
      CHECK(groups[0].entries.size() == 1);
      CHECK(groups[0].suspect == (synced == 3));
      CHECK(w.trace.times(Probe::damaged_middle_found) == (synced == 3 ? 1 : 0));
      CHECK(w.trace.times(Probe::torn_tail_dropped) == (synced == 3 ? 0 : 1));
    });
  }
}

TEST_CASE("a damaged segment header is restored from its copy, and two damaged copies are refused", "[wal]") {
  const Sample sample = make_sample();
  World w;
  w.disk.state = sample.disk;
  w.run([&] {
    w.disk.flip(kPath, 100, 1);
    CHECK(same_groups(w.opened()->take_recovered(), sample.after.back()));
    w.disk.flip(kPath, 600, 1);
    CHECK(same_groups(w.opened()->take_recovered(), sample.after.back()));
    w.disk.flip(kPath, 600, 1);
    w.disk.flip(kPath, 100, 1);
    auto lost = w.open();
    REQUIRE_FALSE(lost.has_value());
    CHECK(lost.error().message.find("both copies of the segment's header") != std::string::npos);
  });
}

TEST_CASE("a frame that was copied to another place is refused", "[wal]") {
  const Sample sample = make_sample();
  World w;
  w.disk.state = sample.disk;
  w.run([&] {
    Bytes& bytes = w.disk.inode(kPath).cache;
    std::copy_n(bytes.begin() + static_cast<ptrdiff_t>(sample.end[5]), 512,
                bytes.begin() + static_cast<ptrdiff_t>(sample.end[6]));
    CHECK_FALSE(w.open().has_value());
    CHECK(w.trace.times(Probe::damaged_tail_found) == 1);
    w.options.accept_loss = true;
    CHECK(same_groups(w.opened()->take_recovered(), sample.after.back()));
  });
}
