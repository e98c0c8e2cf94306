#include "core/kv/json/document.h"

#include <cstring>
#include <map>

#include "core/base/hash.h"
#include "core/base/text.h"
#include "core/kv/costs/work.h"
#include "core/kv/table/string_value.h"
#include "core/storage/entry.h"
#include "core/store/limits.h"

namespace mneme::kv::json {

namespace {

// Directories are stored, so this never changes.
uint16_t hash_of_name(std::string_view quoted_name) { return static_cast<uint16_t>(xxh3(quoted_name)); }

bool has_hash(std::string_view hashes, uint16_t wanted) {
  bool is_there = false;  // Without a branch, the compiler vectorises the loop.
  for (size_t at = 0; at < hashes.size(); at += sizeof wanted)
    is_there |= load_le<uint16_t>(as_bytes(hashes).data() + at) == wanted;
  return is_there;
}

}  // namespace

uint64_t directory_of(Text reference) {
  reference.remove_prefix(std::min<size_t>(2, reference.size()));
  return take_whole_number<uint64_t>(reference).value_or(UINT64_MAX);
}

bool Run::take(std::string_view& directory, bool is_object) {
  const std::string_view before = directory;
  if (!storage::take_varint(directory, chunk) || !storage::take_varint(directory, count)) return false;
  if (count > limits::kMaxDocumentBytes || (is_object && count > directory.size() / sizeof(uint16_t))) return false;
  hashes = directory.substr(0, is_object ? count * sizeof(uint16_t) : 0);
  directory.remove_prefix(hashes.size());
  entry = before.substr(0, before.size() - directory.size());
  return true;
}

void Run::append(std::string& directory, uint64_t chunk, std::span<const Member> members) {
  storage::append_varint(directory, chunk);
  storage::append_varint(directory, members.size());
  for (const Member& member : members)
    if (!member.name.empty()) Writer(directory).u16(hash_of_name(member.name));
}

std::vector<const Match*> in_document_order(std::span<const Match> matches, Meter& meter) {
  std::vector<const Match*> sorted;
  sorted.reserve(matches.size());
  for (const Match& match : matches) sorted.push_back(&match);
  sort_with_pauses(std::span(sorted), meter, [](const Match* a, const Match* b) { return a->location < b->location; });
  return sorted;
}

Document::Document(const CollectionView& chunks, Meter& meter, const Rules& rules)
    : Document([&chunks](uint64_t number) { return chunks.find(ChunkName(number)).value_or(""); }, meter, rules) {}

Document::Document(Meter& meter) : Document([](uint64_t) { return std::string_view(); }, meter) {}

std::string_view Document::chunk(uint64_t number) const {
  const std::string_view bytes = find_(number);
  meter_.spend(kWorkOfVisit + work_of_copying(bytes.size()));
  meter_.check();
  return bytes;
}

Member Document::take(std::string_view& members, bool have_names) const {
  const size_t before = members.size();
  const Member member = take_member(members, have_names);
  meter_.spend(kWorkOfJsonMember + before - members.size());
  meter_.check();
  return member;
}

bool Document::take_run(std::string_view& directory, bool is_object, Run& run) const {
  meter_.spend(kWorkOfJsonRun);
  return run.take(directory, is_object);
}

size_t Document::size(Text container) const {
  size_t count = 0;
  if (!is_reference(container)) {
    for_each(container, [&](const Child&) { ++count; });
    return count;
  }
  Run run;
  for (std::string_view rest = chunk(directory_of(container));
       take_run(rest, form_of(container) == Form::kObject, run);)
    count += run.count;
  return count;
}

void Document::visit(Text container, size_t first, const std::function<size_t(const Child&)>& visitor) const {
  if (!is_container(container)) return;
  const bool is_object = form_of(container) == Form::kObject;
  size_t wanted = first;
  const auto visit_run = [&](std::string_view members, size_t ordinal, size_t end) {
    for (; !members.empty() && wanted < end; ++ordinal)
      if (const Member member = take(members, is_object); ordinal == wanted) wanted = visitor({member, ordinal});
  };
  if (!is_reference(container)) return visit_run(members_of(container), 0, kNoMore);
  Run run;
  size_t ordinal = 0;
  for (std::string_view rest = chunk(directory_of(container)); wanted != kNoMore && take_run(rest, is_object, run);
       ordinal += run.count)
    if (wanted < ordinal + run.count) visit_run(chunk(run.chunk), ordinal, ordinal + run.count);
}

std::optional<Child> Document::child(Text container, size_t ordinal) const {
  std::optional<Child> found;
  visit(container, ordinal, [&](const Child& child) {
    found = child;
    return kNoMore;
  });
  return found;
}

std::optional<Child> Document::member(Text object, std::string_view quoted_name) const {
  if (form_of(object) != Form::kObject) return std::nullopt;
  const auto find_in = [&](std::string_view members, size_t ordinal) -> std::optional<Child> {
    for (; !members.empty(); ++ordinal)
      if (const Member member = take(members, true); member.name == quoted_name) return Child{member, ordinal};
    return std::nullopt;
  };
  if (!is_reference(object)) return find_in(members_of(object), 0);
  charges_.spend(quoted_name.size() / 8);
  const uint16_t hash = hash_of_name(quoted_name);
  Run run;
  size_t ordinal = 0;
  for (std::string_view rest = chunk(directory_of(object)); take_run(rest, true, run); ordinal += run.count)
    if (has_hash(run.hashes, hash))
      if (const std::optional<Child> found = find_in(chunk(run.chunk), ordinal)) return found;
  return std::nullopt;
}

void Document::print(Text value, std::string& out, size_t depth) const {
  // Only the references of a forged backup can form a cycle.
  while (!value.empty() && depth <= limits::kMaxDocumentDepth) {
    const std::string_view plain = value.substr(0, value.find(kReferenceMark));
    meter_.reserve(bytes_of_replying(plain.size()));
    meter_.spend(kWorkOfJsonMember + work_of_copying(plain.size()));
    meter_.check();
    out += plain;
    value.remove_prefix(plain.size());
    if (value.empty()) return;
    const bool is_object = form_of(value) == Form::kObject;
    out += is_object ? '{' : '[';
    Run run;
    for (std::string_view rest = chunk(directory_of(value)); take_run(rest, is_object, run);) {
      print(chunk(run.chunk), out, depth + 1);
      if (!rest.empty()) out += ',';
    }
    out += is_object ? '}' : ']';
    value.remove_prefix(std::min(value.find_first_not_of("0123456789", 2), value.size()));
  }
}

std::string Document::printed(Text value) const {
  std::string text;
  print(value, text);
  return text;
}

bool Document::equal(Text a, Text b, Integers integers, size_t depth) const {
  meter_.spend(kWorkOfJsonMember + work_of_copying(std::min(a.size(), b.size())));
  const Form form = form_of(a);
  if (a == b) return true;
  if (form != form_of(b) || depth > limits::kMaxDocumentDepth) return false;
  if (form == Form::kNumber) {
    charges_.spend(a.size() + b.size());
    const Number first = Number::of(a);
    const Number second = Number::of(b);
    const bool have_same_sort = first.integer.has_value() == second.integer.has_value();
    return std::is_eq(first <=> second) && (have_same_sort || integers == Integers::kEqualReals);
  }
  if (form < Form::kArray) return false;
  const size_t count = size(a);
  if (count != size(b)) return false;
  Temporary memory(charges_);
  memory.add(count * sizeof(Member));
  // Without Rules::full_charges, the list is charged only after it is built. So do not build one that exceeds the
  // budget.
  const bool may_fit = count * sizeof(Member) <= meter_.allowed().bytes;
  std::vector<Member> others;
  if (may_fit) others.reserve(count);
  for_each(b, [&](const Child& child) {
    if (may_fit) others.push_back(child);
  });
  meter_.borrow((may_fit ? others.size() : count) * sizeof(Member));
  meter_.check();
  if (form == Form::kObject) {
    charges_.prepay(work_of_merging(count));
    sort_with_pauses(std::span(others), meter_, [](const Member& x, const Member& y) { return x.name < y.name; });
  }
  bool is_equal = true;
  visit(a, 0, [&](const Child& child) {
    const auto other = form == Form::kArray
                           ? others.begin() + static_cast<ptrdiff_t>(std::min(child.ordinal, others.size()))
                           : std::ranges::lower_bound(others, child.name, {}, &Member::name);
    is_equal =
        other != others.end() && other->name == child.name && equal(child.value, other->value, integers, depth + 1);
    return is_equal ? child.ordinal + 1 : kNoMore;
  });
  return is_equal;
}

}  // namespace mneme::kv::json
