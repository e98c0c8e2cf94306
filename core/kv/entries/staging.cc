#include "core/kv/entries/staging.h"

namespace mneme::kv {

void append_part(std::string& out, std::string_view batch, size_t offset, size_t part_bytes) {
  Writer writer(out);
  writer.u32(static_cast<uint32_t>(offset));
  writer.u32(static_cast<uint32_t>(batch.size()));
  writer.raw(batch.substr(offset, part_bytes));
}

std::vector<std::shared_ptr<const std::string>> staged_entries(std::string_view batch, size_t part_bytes) {
  BatchHeader header = BatchReader::open(batch).value().header();
  const Origin origin = header.origin;
  header.audience = {};
  std::vector<std::shared_ptr<const std::string>> entries;
  for (size_t offset = 0; offset < batch.size(); offset += part_bytes) {
    header.origin = offset + part_bytes >= batch.size() ? origin : Origin();
    std::string payload = BatchBuilder(header).finish_before_part();
    append_part(payload, batch, offset, part_bytes);
    entries.push_back(std::make_shared<const std::string>(std::move(payload)));
  }
  return entries;
}

bool StagedBatch::add(std::string_view part) {
  Reader in(part);
  const size_t offset = in.u32();
  const size_t size = in.u32();
  if (offset == 0) {
    take();
    size_ = size;
  }
  if (!in.ok() || offset != bytes_.size() || size != size_ || size > limits::kMaxBatchBytes ||
      offset + in.remaining() > size) {
    take();
    return false;
  }
  bytes_.reserve(size);
  bytes_ += as_text(in.raw(in.remaining()));
  return true;
}

}  // namespace mneme::kv
