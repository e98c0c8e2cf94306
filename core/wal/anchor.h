// The anchor of a log: how far the log is known to reach, and its state there, stored outside the segments.
//
// Segments cannot show that their newest file is missing, or that a block at their end has become zeros. One damaged
// block of 4 KiB can also take both copies of a vote. With the anchor, recovery notices such a loss and still knows
// every vote, so peers can restore the rest.
//
// Log writes the anchor before append() returns if a frame has state records or begins a segment. Other frames get
// into the anchor when the log is idle or the node stops (Log::anchor_end()).
//
// The files anchor-1 and anchor-2 in the log's directory have the same content. They are overwritten in place, one
// after the other, so a crash tears at most one, and either is enough. Version 1, little-endian:
//
//   offset  type
//        0  u32   magic "MWLA"
//        4  u32   version
//        8  u64   cluster id
//       16  u64   node id
//       24  u64   incarnation
//       32  u64   log id
//       40  u64   segment of the last durable frame
//       48  u64   sequence of that frame
//       56  u32   n: size of the summary
//       60        the records of a summary frame (format.h): the state after that frame
//     60+n  u64   XXH3 of the bytes before
//     68+n        fill, up to a multiple of 4,096 bytes, so that a write replaces unreadable blocks as a whole
#pragma once

#include <array>
#include <memory>
#include <optional>
#include <string>

#include "core/env/disk.h"
#include "core/wal/format.h"

namespace mneme::wal {

// The place of a frame in the history of a log. Never falls: a repair uses sequences again, but in a new segment.
struct Position {
  uint64_t segment = 0;
  uint64_t sequence = 0;

  auto operator<=>(const Position&) const = default;
};

struct Anchor {
  Identity identity;
  uint64_t log_id = 0;
  Position last;  // this frame and all before it were durable
  Bytes summary;

  bool operator==(const Anchor&) const = default;
};

[[nodiscard]] Bytes encode(const Anchor& anchor);
// Fails with kCorrupt if the bytes are damaged or torn, and with kUnsupported if a newer release wrote them.
[[nodiscard]] Result<Anchor> decode_anchor(ByteView bytes);

[[nodiscard]] bool is_anchor_name(std::string_view name);

// The two files. Call load(), then open(), then write() any number of times. All three suspend.
class AnchorFiles {
 public:
  AnchorFiles(env::Disk& disk, std::string directory) : disk_(disk), directory_(std::move(directory)) {}

  // Returns the newer of the valid copies, or nullopt if both are missing or damaged. Changes no file.
  Result<std::optional<Anchor>> load();
  // Creates missing files, and makes the valid copies durable: they may be only in the page cache.
  Result<void> open();
  // After an error the files' content is unknown, and the node must end.
  Result<void> write(const Anchor& anchor);

  std::string path(size_t copy) const;  // copy: 0 or 1

 private:
  struct Copy {
    std::unique_ptr<env::File> file;
    Bytes valid;  // The file's bytes, from load() to open(). Empty if it is missing or damaged.
  };

  env::Disk& disk_;
  const std::string directory_;
  std::array<Copy, 2> copies_;
  size_t first_ = 0;  // the copy that write() begins with: never the only valid one
};

}  // namespace mneme::wal
