#include "core/kv/effects/script_reads.h"

#include "core/protocol/reply.h"
#include "core/protocol/reply_reader.h"

namespace mneme::kv {

namespace {
constexpr std::string_view kReadsHead = "*3\r\n+READS\r\n";
constexpr size_t kFramingOfReadKey = 16;
}  // namespace

void ScriptReads::note(const CommandSpec& spec, Args args) {
  if (!spec.is(kRead)) return;
  for_each_key(spec, args, [this](std::string_view key) {
    if (bytes_ > kMaxReportedBytes || declared_.contains(key)) return;
    if (keys_.emplace(key).second) bytes_ += key.size() + kFramingOfReadKey;
  });
}

void ScriptReads::wrap_reply(size_t begin, std::string& out) const {
  if (out.size() == begin || out[begin] == '-') return;
  std::string head(kReadsHead);
  if (bytes_ > kMaxReportedBytes) {
    protocol::put_null(head);
  } else {
    protocol::put_array(head, keys_.size());
    for (const std::string& key : keys_) protocol::put_bulk(head, key);
  }
  out.insert(begin, head);
}

std::optional<std::vector<std::string>> take_script_reads(std::string& reply) {
  std::vector<std::string> keys;
  if (!reply.starts_with(kReadsHead)) return keys;
  const std::string_view rest = std::string_view(reply).substr(kReadsHead.size());
  const size_t length = protocol::reply_length(rest).value_or(0);
  Result<protocol::Reply> listed = protocol::parse_reply(rest.substr(0, length));
  if (!listed) return std::nullopt;
  reply.erase(0, kReadsHead.size() + length);
  if (listed->kind != protocol::Reply::Kind::kArray) return std::nullopt;
  for (protocol::Reply& key : listed->elements) keys.push_back(std::move(key.text));
  return keys;
}

}  // namespace mneme::kv
