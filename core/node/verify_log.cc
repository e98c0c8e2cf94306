#include "core/node/verify_log.h"

#include <fmt/format.h>

#include "core/node/data_format.h"
#include "core/wal/chain.h"
#include "core/wal/replay.h"
#include "core/wal/segment_file.h"

namespace mneme::node {

namespace {

class LogVerifier {
 public:
  LogVerifier(env::Disk& disk, const Identity& identity, const VerifyListener& listener, VerifiedCounts& counts)
      : disk_(disk), identity_(identity), listener_(listener), counts_(counts) {}

  Result<wal::Table> run();

 private:
  wal::Identity owner() const { return {identity_.cluster, identity_.node, identity_.incarnation}; }
  void report(std::string problem_text) const { listener_.problem({ErrorCode::kCorrupt, std::move(problem_text)}); }
  Result<wal::Anchor> read_anchor(const std::string& path);
  std::optional<wal::Anchor> newest_anchor();
  void check_copies(const wal::Chain::Segment& segment, const wal::Image& image, const std::string& path,
                    bool may_be_unfinished);
  Result<void> check_end(wal::Replay& replay, const wal::Chain& chain);

  env::Disk& disk_;
  const Identity& identity_;
  const VerifyListener& listener_;
  VerifiedCounts& counts_;
};

Result<wal::Anchor> LogVerifier::read_anchor(const std::string& path) {
  const auto bytes = env::read_file(disk_, path, limits::kSegmentBytes);
  if (!bytes && bytes.error().code == ErrorCode::kNotFound) return fail(ErrorCode::kNotFound, path + " is missing");
  if (!bytes) return std::unexpected(bytes.error());
  auto anchor = wal::decode_anchor(*bytes);
  if (!anchor) {
    const Error& error = anchor.error();
    return fail(error.code,
                fmt::format("{}{}: {}", path, error.code == ErrorCode::kCorrupt ? " is damaged" : "", error.message));
  }
  // The file may be longer, because it is overwritten in place.
  const Bytes expected = wal::encode(*anchor);
  if (!as_text(*bytes).starts_with(as_text(expected)))
    return fail(ErrorCode::kCorrupt, path + " is damaged: the fill after its checksum has changed");
  if (anchor->identity != owner()) return fail(ErrorCode::kInvalid, path + " belongs to another data directory");
  return anchor;
}

std::optional<wal::Anchor> LogVerifier::newest_anchor() {
  const wal::AnchorFiles files(disk_, kLogDirectory);
  std::optional<wal::Anchor> newest;
  for (size_t copy = 0; copy < 2; ++copy) {
    auto anchor = read_anchor(files.path(copy));
    if (anchor && (!newest || anchor->last > newest->last)) newest = std::move(*anchor);
    // In an older format a node may have been interrupted while it added the anchors. Its next start writes them anew.
    else if (!anchor && (identity_.data_format >= kFirstFormatWithAnchor ||
                         (anchor.error().code != ErrorCode::kNotFound && anchor.error().code != ErrorCode::kCorrupt)))
      listener_.problem(anchor.error());
  }
  return newest;
}

// Checks the second copies in the frames, up to the first frame that is not intact; Replay reports that one.
// `may_be_unfinished` means that a power loss may have interrupted the write of the segment's header.
void LogVerifier::check_copies(const wal::Chain::Segment& segment, const wal::Image& image, const std::string& path,
                               bool may_be_unfinished) {
  if (std::ranges::any_of(segment.decoded.copies, [&](wal::HeaderCheck copy) {
        return copy != wal::HeaderCheck::kValid && !(copy == wal::HeaderCheck::kZero && may_be_unfinished);
      }))
    report(path + " is damaged: one of the two copies of its header is not valid");
  for (auto frame = wal::frame_at(image, wal::kSegmentHeaderBytes, segment.limit);
       frame && frame->check == wal::FrameCheck::kIntact; frame = wal::frame_at(image, frame->end(), segment.limit)) {
    const wal::FrameLayout& layout = frame->layout;
    const bool tail_good = layout.tail_begin == layout.total ||
                           wal::decode_frame_header(wal::bytes_of(image, *frame).data() + layout.tail_begin,
                                                    wal::HeaderPlace::kTail, image.segment, image.log_id);
    if (!tail_good || !frame->state_copy_good)
      report(fmt::format("{}: frame {} at byte {} is damaged: the second copy of its {} is not valid", path,
                         frame->header.sequence, frame->offset(), tail_good ? "state records" : "header"));
  }
}

Result<void> LogVerifier::check_end(wal::Replay& replay, const wal::Chain& chain) {
  const wal::Cut& cut = replay.cut();
  const std::string path = wal::segment_path(kLogDirectory, cut.segment);
  if (cut.verdict == wal::Verdict::kDamagedTail || cut.verdict == wal::Verdict::kDamagedMiddle)
    return fail(ErrorCode::kCorrupt,
                fmt::format("{}: frame {} at byte {} is damaged: {}", path, cut.sequence, cut.offset, cut.what));
  if (cut.verdict == wal::Verdict::kTorn)
    listener_.warning(fmt::format("{} ends at byte {} with a frame that was never written completely or acknowledged",
                                  path, cut.offset));
  if (auto checked = replay.table().check(); !checked)
    return fail(ErrorCode::kCorrupt, fmt::format("{}, and {}", chain.before_first, checked.error().message));
  return {};
}

Result<wal::Table> LogVerifier::run() {
  if (const auto names = disk_.list(kLogDirectory); !names && names.error().code == ErrorCode::kNotFound)
    return fail(ErrorCode::kCorrupt, fmt::format("the directory {} with the log is missing", kLogDirectory));
  const std::optional<wal::Anchor> anchor = newest_anchor();
  const wal::Chain chain = TRY(wal::find_chain(disk_, kLogDirectory, owner(), anchor, true));
  if (!chain.gap.empty()) return fail(ErrorCode::kCorrupt, chain.gap);
  if (chain.segments.empty())
    return fail(ErrorCode::kCorrupt, fmt::format("the segments in {} are missing", kLogDirectory));

  wal::Replay replay(false, anchor ? &*anchor : nullptr);
  for (size_t i = 0; i < chain.segments.size(); ++i) {
    const wal::Chain::Segment& segment = chain.segments[i];
    const wal::SegmentHeader header = segment.decoded.header.value_or(wal::SegmentHeader());
    const std::optional<wal::SegmentHeader> next =
        i + 1 < chain.segments.size() ? chain.segments[i + 1].decoded.header : std::nullopt;
    const std::string path = wal::segment_path(kLogDirectory, segment.number);
    listener_.progress(fmt::format("reading segment {} of {} of the log", i + 1, chain.segments.size()));
    wal::Image image = TRY(wal::load_segment(disk_, path, segment.number, header.segment_bytes)).image;
    image.log_id = chain.log_id;
    check_copies(segment, image, path, !next && (!anchor || anchor->last.segment < segment.number));
    if (auto added = replay.add(image, header, segment.limit, next ? &*next : nullptr); !added)
      return fail(added.error().code, fmt::format("{}: {}", path, added.error().message));
    ++counts_.segments;
  }
  TRY(check_end(replay, chain));
  replay.table().forget_entries();
  return std::move(replay.table());
}

}  // namespace

std::optional<wal::Table> verify_log(env::Disk& disk, const Identity& identity, const VerifyListener& listener,
                                     VerifiedCounts& counts) {
  auto table = LogVerifier(disk, identity, listener, counts).run();
  if (table) return std::move(*table);
  listener.problem(table.error());
  return std::nullopt;
}

}  // namespace mneme::node
