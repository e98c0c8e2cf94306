#include "core/service/notify/pubsub/message_log.h"

#include <algorithm>
#include <utility>

#include "core/base/check.h"
#include "core/base/hash.h"

namespace mneme::node {

namespace {

constexpr size_t kBytesAroundPiece = 112;  // a node of a tree, and the allocator's headers
constexpr size_t kNeedBytes = 16;

struct ParsedChunk {
  explicit ParsedChunk(std::string_view bytes) {
    Reader in(bytes);
    stream = in.u64();
    number = in.u64();
    time = in.u64();
    needs = as_text(in.raw(kNeedBytes * in.u32()));
    content = as_text(in.raw(in.remaining()));
    is_valid = in.ok() && number != 0;
  }

  uint64_t stream = 0;
  uint64_t number = 0;
  uint64_t time = 0;
  std::string_view needs;  // The chunks that must be delivered first.
  std::string_view content;
  bool is_valid = false;
};

uint64_t number_in(const MessageLog::Numbers& numbers, uint64_t stream) {
  const auto found = numbers.find(stream);
  return found == numbers.end() ? 0 : found->second;
}

}  // namespace

MessageLog::Stream& MessageLog::hear(uint64_t id, uint64_t number, Instant at) {
  Stream& stream = streams_[id];
  if (number > stream.heard) {
    stream.heard = number;
    stream.heard_at = at;
  }
  return stream;
}

void MessageLog::append(std::string_view content, Instant now, std::string& out) {
  // Other nodes may have forgotten an idle stream, and would see a gap before its next chunk. So begin a new stream.
  if (const auto own = streams_.find(own_); own != streams_.end() && now - own->second.heard_at >= bounds.recalled)
    own_ = mix(own_ + 1);
  const uint64_t number = streams_[own_].delivered + 1;
  const size_t begin = out.size();
  Writer writer(out);
  writer.u64(own_);
  writer.u64(number);
  writer.u64(++time_);
  const size_t count_at = out.size();
  writer.u32(0);
  uint32_t count = 0;
  for (auto& [id, stream] : streams_) {
    const bool has_advanced = std::exchange(stream.named, stream.delivered) != stream.delivered;
    if (id == own_ || !has_advanced || now - stream.heard_at >= bounds.recalled) continue;
    writer.u64(id);
    writer.u64(stream.delivered);
    ++count;
  }
  store_le(reinterpret_cast<uint8_t*>(&out[count_at]), count);
  out += content;
  Stream& own = hear(own_, number, now);
  keep(own, number, {out.substr(begin), time_, now});
  own.delivered = number;
  deliver_(content, /*is_new=*/true);
  fit();
}

std::optional<std::string_view> MessageLog::add(std::string_view chunk, Instant now) {
  const ParsedChunk parsed(chunk);
  if (!parsed.is_valid) return std::nullopt;
  Stream& stream = hear(parsed.stream, parsed.number, now);
  if (parsed.number <= stream.delivered || parsed.stream == own_) return parsed.content;
  for (Reader needs(parsed.needs); !needs.at_end();) {
    const uint64_t id = needs.u64();
    hear(id, needs.u64(), now);
  }
  time_ = std::max(time_, parsed.time);
  keep(stream, parsed.number, {std::string(chunk), parsed.time, now});
  if (deliver_next(stream, /*is_new=*/parsed.number == stream.delivered + 1)) deliver_waiting();
  fit();
  return parsed.content;
}

void MessageLog::keep(Stream& stream, uint64_t number, Chunk chunk) {
  const size_t bytes = kBytesAroundPiece + chunk.bytes.size();
  const size_t before = stream.chunks.size();
  stream.chunks.emplace_hint(stream.chunks.end(), number, std::move(chunk));
  if (stream.chunks.size() == before) return;
  bytes_ += bytes;
  ++chunks_;
}

// Returns false if the stream's next chunk is missing, or must wait for one of another stream.
bool MessageLog::deliver_next(Stream& stream, bool is_new) {
  CHECK(stream.delivered <= stream.heard);
  if (stream.delivered == stream.heard || stream.chunks.empty()) return false;
  auto next = std::prev(stream.chunks.end());
  if (next->first != stream.delivered + 1) next = stream.chunks.find(stream.delivered + 1);
  if (next == stream.chunks.end()) return false;
  const ParsedChunk parsed(next->second.bytes);
  for (Reader needs(parsed.needs); !needs.at_end();) {
    const auto other = streams_.find(needs.u64());
    if (const uint64_t number = needs.u64(); other != streams_.end() && other->second.delivered < number) return false;
  }
  ++stream.delivered;
  deliver_(parsed.content, is_new);
  return true;
}

void MessageLog::deliver_waiting() {
  for (bool has_advanced = true; has_advanced;) {
    has_advanced = false;
    for (auto& [id, stream] : streams_)
      while (deliver_next(stream, /*is_new=*/false)) has_advanced = true;
  }
}

MessageLog::Numbers MessageLog::delivered() const {
  Numbers numbers;
  for (const auto& [id, stream] : streams_) numbers[id] = stream.delivered;
  return numbers;
}

MessageLog::Numbers MessageLog::heard() const {
  Numbers numbers;
  for (const auto& [id, stream] : streams_) numbers[id] = stream.heard;
  return numbers;
}

bool MessageLog::lacks(const Numbers& numbers) const {
  return std::ranges::any_of(streams_,
                             [&](const auto& one) { return one.second.delivered < number_in(numbers, one.first); });
}

bool MessageLog::is_behind() const {
  return std::ranges::any_of(streams_, [](const auto& one) { return one.second.delivered < one.second.heard; });
}

std::vector<std::string_view> MessageLog::chunks_after(const Numbers& numbers, size_t bytes) const {
  using Cursor = std::map<uint64_t, Chunk>::const_iterator;
  std::vector<std::pair<Cursor, Cursor>> ranges;
  for (const auto& [id, stream] : streams_)
    if (const Cursor first = stream.chunks.upper_bound(number_in(numbers, id)); first != stream.chunks.end())
      ranges.emplace_back(first, stream.chunks.end());
  std::vector<std::string_view> chunks;
  for (size_t taken = 0; !ranges.empty() && taken <= bytes;) {
    const auto earliest = std::ranges::min_element(ranges, {}, [](const auto& one) { return one.first->second.time; });
    taken += chunks.emplace_back(earliest->first->second.bytes).size();
    if (++earliest->first == earliest->second) ranges.erase(earliest);
  }
  return chunks;
}

void MessageLog::skip_to(const Numbers& numbers, Instant now) {
  for (const auto& [id, number] : numbers) {
    Stream& stream = hear(id, number, now);
    stream.delivered = std::max(stream.delivered, number);
  }
  deliver_waiting();
}

void MessageLog::put_heard(Instant now, std::string& out) const {
  const auto is_recalled = [&](const auto& one) { return now - one.second.heard_at < bounds.recalled; };
  Writer writer(out);
  writer.u32(static_cast<uint32_t>(std::ranges::count_if(streams_, is_recalled)));
  for (const auto& one : streams_) {
    if (!is_recalled(one)) continue;
    writer.u64(one.first);
    writer.u64(one.second.heard);
    writer.u32(static_cast<uint32_t>((now - one.second.heard_at) / 1ms));
  }
}

void MessageLog::take_heard(Reader& in, Instant now, Numbers& numbers) {
  for (uint32_t left = in.u32(); left > 0; --left) {
    const uint64_t id = in.u64();
    const uint64_t number = in.u64();
    const Duration idle = std::chrono::milliseconds(in.u32());
    if (!in.ok()) return;
    hear(id, number, now - idle);
    numbers[id] = std::max(numbers[id], number);
  }
}

MessageLog::Stream* MessageLog::stream_with_oldest_chunk() {
  const auto first_time = [](const Stream& stream) { return stream.chunks.begin()->second.time; };
  Stream* oldest = nullptr;
  for (auto& [id, stream] : streams_)
    if (!stream.chunks.empty() && (oldest == nullptr || first_time(stream) < first_time(*oldest))) oldest = &stream;
  return oldest;
}

void MessageLog::drop_first_chunk(Stream& stream) {
  bytes_ -= kBytesAroundPiece + stream.chunks.begin()->second.bytes.size();
  --chunks_;
  stream.chunks.erase(stream.chunks.begin());
}

void MessageLog::fit() {
  while (bytes_ > bounds.bytes && chunks_ > 1) drop_first_chunk(*stream_with_oldest_chunk());
}

Instant MessageLog::trim(Instant now) {
  for (auto& [id, stream] : streams_)
    while (!stream.chunks.empty() && now - stream.chunks.begin()->second.came_at >= bounds.kept)
      drop_first_chunk(stream);
  // Twice the time, so that no other node still mentions a stream that this node has forgotten.
  std::erase_if(streams_, [&](const auto& one) {
    const Stream& stream = one.second;
    return one.first != own_ && stream.chunks.empty() && stream.delivered == stream.heard &&
           now - stream.heard_at >= 2 * bounds.recalled;
  });
  CHECK((chunks_ == 0) == (bytes_ == 0));
  return chunks_ == 0 ? kNever : now + bounds.kept / 4;
}

}  // namespace mneme::node
