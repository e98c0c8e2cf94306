// Segment files: their names, how they are read despite errors, and how they are created and begun.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "core/env/disk.h"
#include "core/env/env.h"
#include "core/wal/format.h"
#include "core/wal/scan.h"

namespace mneme::wal {

[[nodiscard]] std::string segment_path(const std::string& directory, uint64_t segment);
[[nodiscard]] std::optional<uint64_t> segment_of_name(std::string_view name);

struct LoadedSegment {
  Image image;  // log_id is not set
  uint64_t file_bytes = 0;
};
// Reads at most `max_bytes` of the file, in whole sectors. Unreadable sectors are listed in the image and cause no
// error. kCorrupt: the file is larger than any segment. Suspends.
Result<LoadedSegment> load_segment(env::Disk& disk, const std::string& path, uint64_t segment, uint64_t max_bytes);

// Creates a segment file full of zeros and syncs the file and its directory. Replaces an existing file, which must
// never have been begun. kNoSpace: the incomplete file is removed if possible. Suspends.
//
// Writing the zeros spares each later sync a change of the file system's journal, but doubles the bytes that the disk
// gets. So they are left to the file system if `usual_frame_bytes` is large.
Result<std::unique_ptr<env::File>> create_segment(const Env& env, const std::string& directory, uint64_t segment,
                                                  uint64_t bytes, uint64_t usual_frame_bytes = 0);
Result<void> fill_with_zeros(env::File& file, uint64_t begin, uint64_t end);

// The bytes that begin a segment, to be written at offset 0: both copies of the header, and the summary frame.
struct SegmentStart {
  // Of the summary, for the next frame's previous_hash.
  Bytes bytes;
  FrameHeader frame;
};
// The size of SegmentStart::bytes with this summary.
[[nodiscard]] SegmentStart start_segment(const SegmentHeader& header, const Bytes& summary, uint32_t records);
[[nodiscard]] uint64_t start_bytes(const Bytes& summary);

}  // namespace mneme::wal
