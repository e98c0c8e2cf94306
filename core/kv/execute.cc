#include "core/kv/execute.h"

#include "core/kv/errors.h"
#include "core/kv/session.h"
#include "core/kv/table.h"

namespace mneme::kv {

using namespace protocol;

std::optional<Value> Reading::find(std::string_view key) {
  std::optional<Value> value = store.find(key);
  if (value && value->expire_at_ms != 0 && value->expire_at_ms <= now_ms) expiry_due = true;
  return value;
}

size_t growth_of(const CommandSpec& spec, Args args, const Store& store) {
  if (!spec.is(kDenyOom)) return 0;
  if (spec.is(kMeta)) return kSessionBytes;
  size_t argument_bytes = 0;
  for (std::string_view arg : args.subspan(1)) argument_bytes += arg.size();
  size_t keys = 0;
  for_each_key(spec, args, [&](std::string_view) { ++keys; });
  constexpr size_t kDigits = 20;  // longest number that INCR writes
  return Table::bytes_of(0, 0) * keys + argument_bytes + kDigits + (spec.growth ? spec.growth(args, store) : 0);
}

void put_value_or_null(std::string& out, const std::optional<Value>& value) {
  if (value) {
    put_bulk(out, value->bytes);
  } else {
    put_null(out);
  }
}

}  // namespace mneme::kv
