// Fuzz target for the recovery of the write-ahead log. The properties:
//
//   - No content of the files crashes recovery or `mneme inspect wal`.
//   - A refusal names the log's directory or one of its files, and changes no file.
//   - While one anchor is intact, damage loses no vote, and loses entries only of groups that become suspect.
//   - A recovered log accepts an append, and the next start finds the same state and the new entry.
//
// Arbitrary bytes would fail the first checksum. So an input is a list of edits to a valid log of several segments, and
// some kinds of edit forge the checksums:
//
//   u8   options: 1 has_peers, 2 accept_loss, 4 must_exist, 8 must_have_anchor
//   any number of times: u8 EditKind, u8 file, u16 offset, u16 size, `size` bytes
#include <algorithm>

#include "core/wal/inspect.h"
#include "tests/fuzz/target.h"
#include "tests/unit/wal/world.h"

using namespace mneme;
using namespace mneme::wal;
using fuzz::require;
using test::MemoryDisk;

namespace {

enum class EditKind : uint8_t {
  kOverwrite,           // writes the bytes at the offset
  kZeroSector,          // the sector at the offset becomes zeros
  kUnreadableSector,    // reads of the sector at the offset fail
  kResize,              // the offset is the new size of the file
  kRemove,              // removes the file
  kForgeHeader,         // writes the bytes into the header at the offset, of a segment, frame or anchor
  kForgeFrame,          // appends a frame whose records are the bytes
  kForgeAnchorSummary,  // the bytes become the summary of both anchors
  kCount,
};

struct Edit {
  EditKind kind = EditKind::kOverwrite;
  uint8_t file = 0;  // index into ValidLog::files
  uint16_t offset = 0;
  Bytes bytes = {};
};

struct ValidLog {
  MemoryDisk::State disk;
  std::vector<std::string> files;  // the two anchors, then the segments
  std::vector<GroupState> groups;
  FrameHeader last_frame;
};
constexpr uint8_t kAnchors = 2;
constexpr GroupId kUnusedGroup{0x7777'7777'7777};

// The records of one append for group 1, 2 or 3.
void fill(Batch& batch, uint64_t round) {
  const GroupId group(1 + round % 3);
  const uint64_t index = 1 + round / 3;
  if (index % 2 == 1) batch.hard_state(group, {Term(index), ReplicaId{NodeId(2)}});
  const std::string payload = round == 4 ? std::string(3 * kSector, '\0') : std::string(round * 70, 'x');
  const raft::Entry entry = test::entry(index, index - (index + 1) % 2, payload);
  batch.entries(group, 0, std::span(&entry, 1));
  if (round == 6) batch.checkpoint(group, {LogIndex(2), Term(1)}, 7);
  if (round == 7) batch.begin_replica(GroupId(4), 2);
  if (round == 10) batch.remove_replica(GroupId(4), 2);
}

ValidLog write_valid_log() {
  test::World world;
  ValidLog valid;
  world.run([&] {
    auto log = world.opened();
    for (uint64_t round = 0; round < 12; ++round) {
      Batch batch;
      fill(batch, round);
      require(log->append(batch).has_value(), "the valid log is written");
    }
    require(log->anchor_end().has_value() && log->segments().size() >= 3, "the valid log has three segments");
    const uint64_t segment = log->segments().back().number;
    const Bytes& bytes = world.disk.inode(test::path_of(segment)).cache;
    for (size_t at = kSegmentHeaderBytes; at < log->append_offset(); at += kSector)
      valid.last_frame = decode_frame_header(&bytes[at], HeaderPlace::kFront, segment, 0).value_or(valid.last_frame);
    valid.disk = world.disk.state;
    valid.files = world.disk.files();
    log.reset();
    valid.groups = world.opened()->take_recovered();
  });
  return valid;
}

const ValidLog& valid_log() {
  static const ValidLog valid = write_valid_log();
  return valid;
}

void overwrite(Bytes& file, size_t offset, ByteView bytes) {
  file.resize(std::max(file.size(), offset + bytes.size()));
  std::ranges::copy(bytes, file.begin() + static_cast<ptrdiff_t>(offset));
}

// Applies edits to a copy of the valid log.
class Editor {
 public:
  explicit Editor(MemoryDisk& disk) : disk_(disk) { disk_.state = valid_.disk; }

  void apply(const Edit& edit) {
    const size_t index = edit.file % valid_.files.size();
    const std::string& path = valid_.files[index];
    if (!disk_.state.names.contains(path)) return;
    if (index < kAnchors) is_anchor_edited_[index] = true;
    is_forged_ |= edit.kind >= EditKind::kForgeHeader;
    Bytes& file = disk_.inode(path).cache;
    switch (edit.kind) {
      case EditKind::kOverwrite: return overwrite(file, edit.offset, edit.bytes);
      case EditKind::kZeroSector: return overwrite(file, edit.offset / kSector * kSector, Bytes(kSector));
      case EditKind::kUnreadableSector: return disk_.make_unreadable(path, edit.offset);
      case EditKind::kResize: return file.resize(edit.offset);
      case EditKind::kRemove: disk_.state.names.erase(path); return;
      case EditKind::kForgeHeader:
        return index < kAnchors ? forge_anchor(file, edit) : forge_header(file, index - kAnchors + 1, edit);
      case EditKind::kForgeFrame: return forge_frame(edit.bytes);
      default: return forge_anchor_summary(edit.bytes);
    }
  }

  // True if the edits are damage that recovery promises to notice.
  bool is_detectable() const { return !is_forged_ && !(is_anchor_edited_[0] && is_anchor_edited_[1]); }

 private:
  static void forge_anchor(Bytes& file, const Edit& edit) {
    const Result<Anchor> anchor = decode_anchor(file);
    if (!anchor) return;
    constexpr size_t kSummaryAt = 60;
    const size_t hashed = kSummaryAt + anchor->summary.size();
    overwrite(file, edit.offset % hashed, edit.bytes);
    store_le(&file[hashed], xxh3(ByteView(file).first(hashed)));
  }

  static void forge_header(Bytes& file, uint64_t segment, const Edit& edit) {
    const size_t begin = edit.offset / kSector * kSector;
    const size_t hashed = (begin < kSegmentHeaderBytes ? kSector : kFrameHeaderBytes) - sizeof(uint64_t);
    if (begin + kSector > file.size()) return;
    overwrite(file, edit.offset, edit.bytes);
    store_le(&file[begin + hashed], xxh3(ByteView(file).subspan(begin, hashed), mix(segment) + begin));
  }

  void forge_frame(const Bytes& records) {
    if (!disk_.state.names.contains(valid_.files.back())) return;
    last_.offset += layout_of(last_).total;
    last_.previous_hash = last_.hash;
    last_.synced_sequence = last_.sequence++;
    last_.flags = 0;
    Bytes frame(kFrameHeaderBytes);
    overwrite(frame, kFrameHeaderBytes, records);
    std::vector<uint32_t> escapes;
    find_zero_sectors(frame, escapes);
    seal_frame(frame, last_, {}, escapes);
    overwrite(disk_.inode(valid_.files.back()).cache, last_.offset, frame);
  }

  void forge_anchor_summary(const Bytes& records) {
    for (size_t copy = 0; copy < kAnchors; ++copy) {
      if (!disk_.state.names.contains(valid_.files[copy])) continue;
      Bytes& file = disk_.inode(valid_.files[copy]).cache;
      if (Result<Anchor> anchor = decode_anchor(file)) {
        anchor->summary = records;
        file = encode(*anchor);
      }
    }
  }

  const ValidLog& valid_ = valid_log();
  MemoryDisk& disk_;
  FrameHeader last_ = valid_.last_frame;
  std::array<bool, kAnchors> is_anchor_edited_{};
  bool is_forged_ = false;
};

bool is_same(const GroupState& a, const GroupState& b) {
  return a.group == b.group && a.generation == b.generation && a.hard_state == b.hard_state &&
         a.checkpoint == b.checkpoint && a.checkpoint_id == b.checkpoint_id && a.origin == b.origin &&
         a.suspect == b.suspect && std::ranges::equal(a.entries, b.entries, test::same);
}

std::map<std::string, Bytes> contents_of(MemoryDisk& disk) {
  std::map<std::string, Bytes> contents;
  for (const std::string& path : disk.files()) contents[path] = disk.inode(path).cache;
  return contents;
}

void require_no_silent_loss(const std::vector<GroupState>& groups) {
  for (const GroupState& written : valid_log().groups) {
    const auto found = std::ranges::find(groups, written.group, &GroupState::group);
    require(found != groups.end() && found->hard_state == written.hard_state, "damage loses no vote");
    require(found->suspect || is_same(*found, written), "a group that has lost entries is suspect");
  }
}

void recover(test::World& world, bool is_detectable) {
  const std::map<std::string, Bytes> before = contents_of(world.disk);
  for (const auto& [path, bytes] : before) (void)inspect(world.disk, path, [](std::string_view) {});
  auto log = world.open();
  if (!log) {
    require(log.error().message.contains(world.options.directory), "an error names the directory or a file");
    require(contents_of(world.disk) == before, "a refusal changes no file");
    return;
  }
  const std::vector<GroupState> groups = (*log)->take_recovered();
  if (is_detectable && !world.options.accept_loss) require_no_silent_loss(groups);
  if (std::ranges::count(groups, kUnusedGroup, &GroupState::group) > 0 || (*log)->removed_generation(kUnusedGroup))
    return;

  Batch batch;
  test::append_entry(**log, batch, kUnusedGroup, test::entry(1, 1, "after recovery"));
  log->reset();
  world.options.accept_loss = false;
  log = world.open();
  require(log.has_value(), "a recovered log opens again");
  std::vector<GroupState> again = (*log)->take_recovered();
  const auto is_appended = [](const GroupState& g) { return g.group == kUnusedGroup && g.entries.size() == 1; };
  require(std::erase_if(again, is_appended) == 1, "an entry that was appended after recovery is found");
  require(std::ranges::equal(again, groups, is_same), "the next start finds the same state");
}

std::string input_of(uint8_t options, const std::vector<Edit>& edits) {
  std::string input;
  Writer out(input);
  out.u8(options);
  for (const Edit& edit : edits) {
    out.u8(static_cast<uint8_t>(edit.kind));
    out.u8(edit.file);
    out.u16(edit.offset);
    out.u16(static_cast<uint16_t>(edit.bytes.size()));
    out.raw(ByteView(edit.bytes));
  }
  return input;
}

// Records of every type that a frame can have after the valid log.
Bytes further_records() {
  const raft::LogPosition position{LogIndex(3), Term(3)};
  Bytes records;
  encode_state(records,
               {.type = RecordType::kHardState, .group = GroupId(1), .hard_state = {Term(9), ReplicaId{NodeId(3)}}});
  encode_entry(records, GroupId(1), 0, test::entry(4, 9, "replaces an entry"));
  encode_state(records,
               {.type = RecordType::kCheckpoint, .group = GroupId(2), .checkpoint = position, .checkpoint_id = 8});
  encode_state(records, {.type = RecordType::kSuspect, .group = GroupId(2), .suspect = true});
  encode_state(records, {.type = RecordType::kRemoved, .group = GroupId(3), .has_generation = true});
  encode_state(records, {.type = RecordType::kBegun, .group = GroupId(3), .generation = 1});
  encode_state(
      records,
      {.type = RecordType::kSplitOff, .group = GroupId(5), .checkpoint = position, .origin = {GroupId(1), position}});
  encode_state(records, {.type = RecordType::kDropped, .group = GroupId(3), .position = position});
  return records;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  constexpr size_t kEditHeadBytes = 6;
  valid_log();  // runs a scheduler of its own
  test::World world;
  Reader reader(ByteView(data, size));
  const uint8_t options = reader.u8();
  world.options.has_peers = (options & 1) != 0;
  world.options.accept_loss = (options & 2) != 0;
  world.options.must_exist = (options & 4) != 0;
  world.options.must_have_anchor = (options & 8) != 0;
  Editor editor(world.disk);
  while (reader.remaining() >= kEditHeadBytes) {
    Edit edit{static_cast<EditKind>(reader.u8() % static_cast<uint8_t>(EditKind::kCount)), reader.u8(), reader.u16()};
    const size_t wanted = reader.u16();
    const ByteView bytes = reader.raw(std::min(wanted, reader.remaining()));
    edit.bytes.assign(bytes.begin(), bytes.end());
    editor.apply(edit);
  }
  world.run([&] { recover(world, editor.is_detectable()); });
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  using enum EditKind;
  const ValidLog& valid = valid_log();
  const auto last = static_cast<uint8_t>(valid.files.size() - 1);
  const auto tail = static_cast<uint16_t>(valid.last_frame.offset);
  const Bytes summary = decode_anchor(valid.disk.inodes.at(valid.disk.names.at(valid.files[0])).cache)->summary;
  const std::vector<std::vector<Edit>> lists = {
      {{kOverwrite, 2, 2100, {1, 2, 3}}},
      {{kOverwrite, 3, 20, {1}}, {kOverwrite, 0, 70, {1}}},
      {{kZeroSector, last, tail}, {kUnreadableSector, 3, 1024}},
      {{kRemove, 0}, {kRemove, 1}, {kZeroSector, last, tail}},
      {{kResize, last, 4096}, {kRemove, 2}},
      {{kForgeHeader, last, 72, {1, 0, 0, 0, 0, 0, 0, 0, 0, 6}}},
      {{kForgeHeader, last, static_cast<uint16_t>(tail + 40), {1}}, {kForgeHeader, 0, 48, {99}}},
      {{kForgeFrame, last, 0, further_records()}},
      {{kZeroSector, last, tail}, {kForgeAnchorSummary, 0, 0, summary}},
  };
  std::vector<std::string> inputs;
  for (const std::vector<Edit>& edits : lists)
    for (const uint8_t options : {0, 2, 13}) inputs.push_back(input_of(options, edits));
  return inputs;
}
