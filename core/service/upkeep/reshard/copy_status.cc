#include "core/service/upkeep/reshard/copy_status.h"

namespace mneme::node {

std::string CopyStatus::encoded() const {
  std::string bytes;
  Writer out(bytes);
  out.id(node);
  out.u8(drives ? 1 : 0);
  out.u8(static_cast<uint8_t>(step));
  for (const uint64_t number : {copied_keys, all_keys, rounds, passes, last_pass_ms, live_bytes, free_bytes})
    out.u64(number);
  out.blob(note);
  out.blob(remainder.encoded());
  return bytes;
}

std::optional<CopyStatus> CopyStatus::decode(std::string_view bytes) {
  Reader in(bytes);
  CopyStatus status{.node = in.id<NodeId>(), .drives = in.u8() != 0, .step = static_cast<Step>(in.u8())};
  for (uint64_t* number : {&status.copied_keys, &status.all_keys, &status.rounds, &status.passes, &status.last_pass_ms,
                           &status.live_bytes, &status.free_bytes})
    *number = in.u64();
  status.note = in.blob();
  std::optional<kv::Remainder> remainder = kv::Remainder::decode(in.blob());
  if (!in.ok() || !remainder || status.step > Step::kOutrun) return std::nullopt;
  status.remainder = std::move(*remainder);
  return status;
}

}  // namespace mneme::node
