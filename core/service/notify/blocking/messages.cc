#include "core/service/notify/blocking/messages.h"

#include "core/base/bytes.h"
#include "core/store/limits.h"

namespace mneme::node {

void WaitRequest::encode(std::string& out) const {
  Writer writer(out);
  writer.u64(waiter);
  writer.id(group);
  writer.id(epoch);
  writer.u64(arrival);
  writer.u64(used_grant);
  writer.u8(is_blocked ? 1 : 0);
  writer.u8(database);
  writer.u8(static_cast<uint8_t>(source));
  writer.u32(count);
  for (const AwaitedKey& awaited : keys) {
    writer.blob(awaited.key);
    writer.blob(awaited.detail);
  }
}

Result<WaitRequest> WaitRequest::decode(std::string_view body) {
  Reader reader(body);
  WaitRequest request{.waiter = reader.u64(),
                      .group = reader.id<GroupId>(),
                      .epoch = reader.id<Epoch>(),
                      .arrival = reader.u64(),
                      .used_grant = reader.u64(),
                      .is_blocked = reader.u8() != 0,
                      .database = reader.u8(),
                      .source = static_cast<WaitSource>(reader.u8()),
                      .count = reader.u32()};
  bool is_valid = request.source <= WaitSource::kConsumerGroup && reader.remaining() <= limits::kMaxAwaitedBytes;
  while (is_valid && !reader.at_end()) {
    request.keys.push_back({std::string(reader.blob()), std::string(reader.blob())});
    is_valid = request.keys.back().key.size() <= limits::kMaxKeyBytes;
  }
  if (!is_valid || !reader.ok()) return fail(ErrorCode::kCorrupt, "a request to wait for keys is malformed");
  return request;
}

void WaitNotice::encode(std::string& out) const {
  Writer writer(out);
  writer.u64(waiter);
  writer.u8(static_cast<uint8_t>(kind));
  writer.u64(arrival);
  writer.u64(grant);
  writer.id(leader);
}

Result<WaitNotice> WaitNotice::decode(std::string_view body) {
  Reader reader(body);
  WaitNotice notice{.waiter = reader.u64(),
                    .kind = static_cast<Kind>(reader.u8()),
                    .arrival = reader.u64(),
                    .grant = reader.u64(),
                    .leader = reader.id<NodeId>()};
  if (!reader.ok() || !reader.at_end() || notice.kind > Kind::kRefused)
    return fail(ErrorCode::kCorrupt, "a notice for a waiting client is malformed");
  return notice;
}

std::vector<std::string_view> counting_read(WaitSource source, const AwaitedKey& awaited) {
  switch (source) {
    case WaitSource::kList: return {"llen", awaited.key};
    case WaitSource::kSortedSet: return {"zcard", awaited.key};
    case WaitSource::kStream: return {"xread", "count", "1", "streams", awaited.key, awaited.detail};
    case WaitSource::kConsumerGroup: return {"mneme.unread", awaited.key, awaited.detail};
  }
  return {};
}

}  // namespace mneme::node
