#include "core/wal/chain.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/wal/replay.h"
#include "core/wal/segment_file.h"

namespace mneme::wal {

namespace {

struct ChainSearch {
  using Segment = Chain::Segment;

  env::Disk& disk;
  const std::string& directory;
  const Identity& identity;
  const std::optional<Anchor>& anchor;
  const bool trust_tail;
  std::vector<Segment> unsorted{};  // ascending: the files that are in no list of the chain yet
  Chain chain{};

  std::string path(uint64_t segment) const { return segment_path(directory, segment); }
  std::string missing(uint64_t segment) const { return path(segment) + " is missing"; }

  Result<void> read_headers() {
    auto names = disk.list(directory);
    if (!names && names.error().code == ErrorCode::kNotFound) return {};
    for (const std::string& name : TRY(std::move(names)))
      if (auto number = segment_of_name(name)) unsorted.push_back({.number = *number});
    for (Segment& segment : unsorted) {
      auto loaded = TRY(load_segment(disk, path(segment.number), segment.number, kSegmentHeaderBytes));
      loaded.image.bytes.resize(kSegmentHeaderBytes);  // a newly created file may be shorter
      segment.file_bytes = loaded.file_bytes;
      segment.decoded = decode_segment_header(loaded.image.bytes, segment.number);
      if (const auto& header = segment.decoded.header)
        TRY(check_owner(path(segment.number), header->identity, header->log_id));
      else if (segment.decoded.any(HeaderCheck::kNewer))
        return fail(
            ErrorCode::kUnsupported,
            fmt::format("{} has format version {}, and this release reads version {}: start the newer release again",
                        path(segment.number), segment.decoded.version, kFormatVersion));
    }
    return {};
  }

  Result<void> check_owner(const std::string& file, const Identity& owner, uint64_t log_id) {
    if (owner != identity)
      return fail(ErrorCode::kInvalid,
                  fmt::format("{} belongs to node {} of cluster {:016x}, incarnation {:016x}, not to node {} of "
                              "cluster {:016x}, incarnation {:016x}: give this node its own directory",
                              file, owner.node.value, owner.cluster.value, owner.incarnation.value, identity.node.value,
                              identity.cluster.value, identity.incarnation.value));
    if (chain.log_id != 0 && log_id != chain.log_id)
      return fail(ErrorCode::kCorrupt,
                  fmt::format("{} belongs to another log than the segments before it, so files of two directories were "
                              "mixed: replace this node, or restore a backup into a new one",
                              file));
    chain.log_id = log_id;
    return {};
  }

  // Returns why the segment cannot be read, or an empty string if it can.
  std::string defect_of(const Segment& segment) const {
    const auto& header = segment.decoded.header;
    if (!header) return path(segment.number) + ": both copies of the segment's header are damaged";
    if (segment.file_bytes < header->segment_bytes || header->segment_bytes % kSector != 0 ||
        header->segment_bytes < start_bytes({}))
      return fmt::format("{} has {} bytes instead of {}, so its end is missing", path(segment.number),
                         segment.file_bytes, header->segment_bytes);
    return {};
  }

  Result<bool> is_begun(const Segment& segment) {
    if (anchor && segment.number <= anchor->last.segment) return true;
    const auto& header = segment.decoded.header;
    if (header && !defect_of(segment).empty()) return true;
    // Without an anchor, two damaged copies of the header may hide acknowledged frames in the same block.
    if (!header && !anchor && !segment.decoded.any(HeaderCheck::kZero)) return true;
    const uint64_t bytes = header ? header->segment_bytes : segment.file_bytes;
    Image image = TRY(load_segment(disk, path(segment.number), segment.number, bytes)).image;
    image.log_id = chain.log_id;
    if (header) return was_begun(image, *header, trust_tail);
    // The first frame is part of the same write as the header, so only a later one proves anything.
    if (image.bytes.size() <= kSegmentHeaderBytes) return false;
    for (auto frame = next_frame(image, kSegmentHeaderBytes, image.bytes.size()); frame;
         frame = next_frame(image, frame->end(), image.bytes.size()))
      if (frame->offset() != kSegmentHeaderBytes) return true;
    return false;
  }

  Result<void> find_last() {
    // A segment is created only after the one before it was begun, so all files but the last were begun.
    if (!unsorted.empty() && !TRY(is_begun(unsorted.back()))) {
      chain.never_begun = unsorted.back().number;
      chain.ends_in_spare = !unsorted.back().decoded.header;
      unsorted.pop_back();
    }
    const uint64_t before_spare = std::max<uint64_t>(chain.never_begun, 1) - 1;
    chain.last_begun =
        std::max({unsorted.empty() ? 0 : unsorted.back().number, anchor ? anchor->last.segment : 0, before_spare});
    return {};
  }

  Result<void> follow_backwards() {
    uint64_t wanted = chain.last_begun;
    uint64_t cut_offset = 0;  // in the wanted segment, if a repair names one
    std::string broken;       // why no segment precedes chain.segments directly
    for (; !unsorted.empty(); unsorted.pop_back()) {
      Segment& segment = unsorted.back();
      if (segment.number > wanted) {
        chain.void_ones.push_back(segment.number);
        continue;
      }
      if (segment.number < wanted) broken = missing(wanted);
      if (std::string defect = defect_of(segment); !defect.empty()) {
        broken = std::move(defect);
        chain.void_ones.push_back(segment.number);
        wanted = segment.number - 1;
        continue;
      }
      if (!broken.empty()) {
        for (const Segment& later : std::exchange(chain.segments, {})) chain.void_ones.push_back(later.number);
        chain.gap = std::exchange(broken, {});
        cut_offset = 0;
      }
      const SegmentHeader header = segment.decoded.header.value_or(SegmentHeader());
      segment.limit = cut_offset ? cut_offset : header.segment_bytes;
      if (segment.limit > header.segment_bytes || segment.limit % kSector != 0 || segment.limit < kSegmentHeaderBytes)
        return fail(ErrorCode::kCorrupt,
                    fmt::format("{}: the next segment says that this one ends at byte {}, which is impossible",
                                path(segment.number), segment.limit));
      chain.segments.push_back(segment);
      wanted = header.void_segment ? header.void_segment : header.segment - 1;
      cut_offset = header.void_offset;
    }
    if (broken.empty() && wanted != 0) broken = missing(wanted);
    (chain.segments.empty() ? chain.gap : chain.before_first) = std::move(broken);
    std::ranges::reverse(chain.segments);
    return {};
  }
};

}  // namespace

Result<Chain> find_chain(env::Disk& disk, const std::string& directory, const Identity& identity,
                         const std::optional<Anchor>& anchor, bool trust_tail) {
  ChainSearch search{disk, directory, identity, anchor, trust_tail};
  TRY(search.read_headers());
  if (anchor) TRY(search.check_owner("the anchor in " + directory, anchor->identity, anchor->log_id));
  TRY(search.find_last());
  TRY(search.follow_backwards());
  return std::move(search.chain);
}

}  // namespace mneme::wal
