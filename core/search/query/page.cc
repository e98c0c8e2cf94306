#include "core/search/query/page.h"

#include <fmt/format.h>

#include "core/protocol/reply.h"

namespace mneme::search {

using namespace protocol;

namespace {

void put_fields(std::string& out, const Hit& hit) {
  put_map(out, hit.field_count);
  for (Reader in(hit.fields); !in.at_end();) put_bulk(out, in.blob());
}

}  // namespace

void Page::put_reply(std::string& out, bool is_resp3) const {
  const size_t parts = 1 + (head.shows_scores ? 1 : 0) + (head.shows_content ? 1 : 0);
  constexpr size_t kFramingOfHit = 128;
  size_t bytes = kFramingOfHit;
  for (const Hit& hit : hits)
    bytes += hit.key.size() + hit.fields.size() * 9 / 8 + size_t{4} * hit.field_count +
             (is_resp3 || parts > 1 ? kFramingOfHit : kFramingOfHit / 8);
  if (bytes > out.size()) out.reserve(out.size() + bytes);  // growing by doubling would take three times the memory
  if (is_resp3) {
    put_map(out, 5);
    put_simple(out, "attributes");
    put_array(out, 0);
    put_simple(out, "format");
    put_simple(out, "STRING");
    put_simple(out, "results");
    put_array(out, hits.size());
  } else {
    put_array(out, 1 + parts * hits.size());
    put_integer(out, static_cast<int64_t>(head.total));
  }
  const auto name = [&](std::string_view text) {
    if (is_resp3) put_simple(out, text);
  };
  for (const Hit& hit : hits) {
    if (is_resp3) put_map(out, parts + 1);
    name("id");
    put_bulk(out, hit.key);
    if (head.shows_scores) name("score");
    if (head.shows_scores) put_double(out, fmt::format("{}", hit.score));
    if (head.shows_content) name("extra_attributes");
    if (head.shows_content) put_fields(out, hit);
    name("values");
    if (is_resp3) put_array(out, 0);
  }
  if (!is_resp3) return;
  name("total_results");
  put_integer(out, static_cast<int64_t>(head.total));
  name("warning");
  put_array(out, 0);
}

}  // namespace mneme::search
