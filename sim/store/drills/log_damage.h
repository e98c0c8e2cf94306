// Damages the write-ahead log in the directory `wal`, in any combination that the log promises to notice:
//
//   - Sectors get a flipped bit, garbage or the bytes of other sectors, or cannot be read. They become zeros only if
//     the anchor names the last frame, because zeros over a newer frame equal a torn write.
//   - Files are missing or have lost their end.
//   - Both copies of the anchor are gone. Then further damage must leave a trace in the segments.
//   - An operator's mistake: a file is that of another log, or far too large.
//   - Files that are no part of the log appear beside it.
#pragma once

#include <set>

#include "core/wal/anchor.h"
#include "core/wal/segment_file.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/cluster/disks/tool_machine.h"

namespace mneme::sim {

class LogDamage {
 public:
  struct Target {
    bool has_peers = false;
    bool is_end_anchored = false;
  };
  // The damage since the log was last opened.
  struct State {
    std::optional<DiskImage> intact;  // the files before the first strike
    bool may_lose_frames = false;     // more is damaged than one of two copies
    bool lacks_anchor = false;
    bool has_wrong_file = false;  // an operator's mistake
  };

  // Call while the disk still has the files of another log, or none.
  explicit LogDamage(ToolMachine& machine) : machine_(machine), foreign_(image_of(machine.disk().tree())) {}

  // Cuts the power, and adds damage.
  void strike(Target target) {
    machine_.crash(CrashKind::kPowerLoss);
    if (state.lacks_anchor || state.has_wrong_file) return;
    target_ = target;
    files_ = image_of(machine_.disk().tree());
    unreadable_.clear();
    const bool is_first_strike = !state.intact;
    if (is_first_strike) state.intact = files_;
    if (pick_segment().empty()) return;
    if (is_first_strike && target_.is_end_anchored && is_valid_anchor(1) && is_valid_anchor(2) && draw(0, 3) == 0) {
      put_wrong_file();
    } else {
      if (is_first_strike) damage_anchors();
      state.lacks_anchor = !is_valid_anchor(1) && !is_valid_anchor(2);
      for (uint64_t nth = 0, count = draw(0, 7) == 0 ? 0 : draw(1, state.lacks_anchor ? 1 : 3); nth < count; ++nth)
        damage_segment(is_first_strike && nth == 0);
    }
    static constexpr const char* kStrayNames[] = {"wal-0000000000000001.bak", "old-0000000000000001",
                                                  "wal-00000000000001.z", "wal-0000000000000old"};
    if (draw(0, 3) == 0) files_[std::string("wal/") + kStrayNames[draw(0, std::size(kStrayNames) - 1)]] = SparseBytes();
    install(machine_.disk(), files_);
    for (const auto& [path, sector] : unreadable_) machine_.disk().tree().find(path)->content.make_unreadable(sector);
  }

  State state;

 private:
  enum class How : uint8_t { kFlip, kGarbage, kUnreadable, kMisplaced, kZeros };

  uint64_t draw(uint64_t lowest, uint64_t highest) { return machine_.draw(lowest, highest); }
  static std::string anchor(uint64_t copy) { return fmt::format("wal/anchor-{}", copy); }

  bool is_valid_anchor(uint64_t copy) const {
    return files_.contains(anchor(copy)) && wal::decode_anchor(all_bytes_of(*files_.at(anchor(copy)))).has_value();
  }

  // Newer segments are likelier. Returns "" if there is none.
  std::string pick_segment() {
    std::string chosen;
    for (const auto& [path, bytes] : files_)
      if (bytes && bytes->size() >= kSector && wal::segment_of_name(path.substr(path.find('/') + 1)) &&
          (chosen.empty() || draw(0, 1) == 0))
        chosen = path;
    return chosen;
  }

  void remove(const std::string& path) {
    files_.erase(path);
    std::erase_if(unreadable_, [&](const auto& sector) { return sector.first == path; });
    machine_.tell(path + " is missing");
  }

  void damage_anchors() {
    for (const uint64_t copy : {1, 2}) {
      if (draw(0, 1) == 0 || !files_.contains(anchor(copy))) continue;
      if (draw(0, 1) == 0)
        remove(anchor(copy));
      else
        damage_sectors(anchor(copy), 0, 1, static_cast<How>(draw(0, 2)));
    }
  }

  void damage_segment(bool is_first_damage) {
    const std::string path = pick_segment();
    if (path.empty()) return;
    SparseBytes& bytes = *files_.at(path);
    const std::vector<uint64_t> written = bytes.written_sectors();
    const uint64_t last = written.empty() ? 0 : written.back();
    const uint64_t distance = draw(0, std::min(last, uint64_t{2} << draw(0, 4)));
    const uint64_t first = draw(0, 1) == 0 ? distance : last - distance;
    const uint64_t way = draw(0, 7);
    if (way == 0) {
      remove(path);
    } else if (way == 1 && !state.lacks_anchor) {
      bytes.resize(first * kSector);
      machine_.tell(fmt::format("{} ends after {} bytes", path, bytes.size()));
    } else {
      const How worst = target_.is_end_anchored && !state.lacks_anchor ? How::kZeros : How::kMisplaced;
      const uint64_t count = state.lacks_anchor && !target_.has_peers ? 1 : uint64_t{1} << draw(0, draw(0, 3));
      damage_sectors(path, first, count, static_cast<How>(draw(0, static_cast<uint64_t>(worst))));
      const bool has_other_header = first < 2 && count == 1 && bytes.sector(1 - first) != nullptr;
      if (is_first_damage && target_.is_end_anchored && has_other_header) return;
    }
    state.may_lose_frames = true;
  }

  void damage_sectors(const std::string& path, uint64_t first, uint64_t count, How how) {
    static constexpr std::string_view kNames[] = {"bit rot", "garbage", "read errors", "misplaced bytes", "zeros"};
    machine_.tell(fmt::format("{} has {} in {} sectors from byte {}", path, kNames[static_cast<size_t>(how)], count,
                              first * kSector));
    const SparseBytes source = how == How::kMisplaced ? *files_.at(pick_segment()) : SparseBytes();
    SparseBytes& bytes = *files_.at(path);
    const uint64_t end = std::min(first + count, bytes.size() / kSector);
    for (uint64_t at = first, from = draw(0, source.size() / kSector); at < end; ++at, ++from) {
      // Other damage would stay hidden until the next image, which has no read errors.
      if (unreadable_.contains({path, at})) continue;
      SparseBytes::Sector sector;
      sector.fill(how == How::kZeros ? 0 : '?');
      if (const SparseBytes::Content misplaced = source.sector(from)) sector = *misplaced;
      if (how == How::kUnreadable) unreadable_.emplace(path, at);
      if (how == How::kFlip) {
        bytes.read(at * kSector, sector);
        sector[draw(0, kSector - 1)] ^= 1;
      }
      bytes.write(at * kSector, sector);
    }
  }

  void put_wrong_file() {
    const std::string path = draw(0, 1) == 0 ? anchor(draw(1, 2)) : pick_segment();
    const auto other = foreign_.find(path);
    if (other == foreign_.end())
      files_.at(path)->resize(limits::kSegmentBytes * 5);
    else
      files_[path] = other->second;
    machine_.tell(path + " is a wrong file");
    state.has_wrong_file = state.may_lose_frames = true;
  }

  ToolMachine& machine_;
  const DiskImage foreign_;
  Target target_;
  DiskImage files_;
  std::set<std::pair<std::string, uint64_t>> unreadable_;  // sectors
};

}  // namespace mneme::sim
