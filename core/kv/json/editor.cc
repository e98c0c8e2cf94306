#include "core/kv/json/editor.h"

#include <fmt/format.h>

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <set>

#include "core/base/check.h"
#include "core/kv/costs/work.h"
#include "core/kv/table/string_value.h"

namespace mneme::kv::json {

namespace {

// Members with commas between them, as views. So their size is known before they take memory.
class MemberList {  // NOLINT(bugprone-exception-escape): moving a small_vector never allocates
 public:
  void add(std::string_view members) {
    if (members.empty()) return;
    if (!parts_.empty()) parts_.emplace_back(",");
    parts_.push_back(members);
    last_of_container_ = nullptr;
  }
  // Successive members of one container become one view.
  void add_from_container(std::string_view member) {
    if (member.empty()) return;
    if (last_of_container_ != nullptr && member.data() - last_of_container_ == 1 && *last_of_container_ == ',')
      parts_.back() = {parts_.back().data(), parts_.back().size() + 1 + member.size()};
    else
      add(member);
    last_of_container_ = member.data() + member.size();
  }
  std::span<const std::string_view> parts() const { return {parts_.data(), parts_.size()}; }

 private:
  boost::container::small_vector<std::string_view, 8> parts_;
  const char* last_of_container_ = nullptr;  // The end of the last part, or null if add() has added that part.
};

void for_each_reference(std::string_view text, const auto& visitor) {
  for (size_t at = text.find(kReferenceMark); at != std::string_view::npos; at = text.find(kReferenceMark, at + 1))
    visitor(text.substr(at));
}

}  // namespace

// Applies splices to the runs of a container, from the first to the last.
class Editor::Splicer {
 public:
  Splicer(std::span<const Splice> splices, bool is_object) : splices_(splices), is_object_(is_object) {}

  // Whether a splice changes the next run, which has the children [first, end).
  bool changes(size_t first, size_t end, bool is_last) const {
    return removed_until_ > first || (!splices_.empty() && (is_last || splices_[0].begin < end));
  }
  MemberList apply(std::string_view old, size_t ordinal, bool is_last) {
    MemberList members;
    for (; !old.empty(); ++ordinal) {
      while (!splices_.empty() && splices_[0].begin == ordinal) take_splice(members);
      const Member member = take_member(old, is_object_);
      if (ordinal >= removed_until_) members.add_from_container(member.text());
    }
    while (is_last && !splices_.empty()) take_splice(members);
    return members;
  }

 private:
  void take_splice(MemberList& members) {
    members.add(splices_[0].members);
    removed_until_ = std::max(removed_until_, splices_[0].end);
    splices_ = splices_.subspan(1);
  }

  std::span<const Splice> splices_;
  const bool is_object_;
  size_t removed_until_ = 0;
};

Editor::Editor(Store& store, std::string_view key, const CollectionView& chunks)
    : store_(store),
      key_(key),
      chunks_(chunks),
      document_(
          [this](uint64_t number) {
            const auto found = changed_.find(number);
            return found != changed_.end() ? found->second.bytes : stored_chunk(number);
          },
          store.meter, *store.rules) {}

std::string_view Editor::stored_chunk(uint64_t number) const { return chunks_.find(ChunkName(number)).value_or(""); }

uint64_t Editor::new_number() {
  if (last_number_ == 0 && chunks_.ranks() > 0) last_number_ = leading_number(chunks_.nth(chunks_.ranks() - 1).name);
  return ++last_number_;
}

Text Editor::keep(std::span<const std::string_view> parts) {
  size_t size = 0;
  for (const std::string_view part : parts) size += part.size();
  store_.meter.reserve(kBytesOfMember + size);
  store_.meter.spend(kWorkOfVisit + 2 * size);  // Includes the scan that found the parts.
  store_.meter.check();
  std::string& text = kept_.emplace_front();
  text.reserve(size);
  for (const std::string_view part : parts) text += part;
  return text;
}

Text Editor::named(std::string_view quoted_name, Text value) {
  return quoted_name.empty() ? value : keep({quoted_name, ":", value});
}

void Editor::replace(Text root) {
  is_replaced_ = true;
  chunks_ = CollectionView(Type::kDocument, {});
  changed_.clear();
  new_references_.clear();
  last_number_ = 0;
  const Text text = stored(root);
  changed_[kRootChunk] = {text};
}

Text Editor::stored(Text compact) {
  if (compact.size() <= chunk_bytes_ || !is_container(compact)) return compact;
  MemberList members;
  document_.for_each(compact, [&](const Child& child) {
    const Text value = stored(child.value);
    if (value.data() == child.value.data())
      members.add_from_container(child.text());
    else
      members.add(named(child.name, value));
  });
  return container_of(keep(members.parts()), form_of(compact) == Form::kObject);
}

// `members` must stay valid until commit().
Text Editor::container_of(std::string_view members, bool is_object) {
  if (members.size() <= chunk_bytes_) return keep({is_object ? "{" : "[", members, is_object ? "}" : "]"});
  const uint64_t number = new_number();
  std::string directory;
  put_runs(members, is_object, std::nullopt, directory);
  changed_[number] = {keep({directory}), /*is_directory=*/true};
  return new_references_.emplace_back(keep({fmt::format("{}{}{}", kReferenceMark, is_object ? 'o' : 'a', number)}));
}

// `members` must stay valid until commit(). The runs get equal sizes; otherwise each insertion into a full run would
// leave a tiny one behind.
void Editor::put_runs(std::string_view members, bool is_object, std::optional<uint64_t> first_chunk,
                      std::string& directory) {
  std::vector<Member> run;
  while (!members.empty()) {
    const size_t runs_left = (members.size() + chunk_bytes_ - 1) / chunk_bytes_;
    const size_t wanted = members.size() / runs_left;
    const char* const begin = members.data();
    for (run.clear(); !members.empty() && std::cmp_less(members.data() - begin, wanted);) {
      std::string_view rest = members;
      const Member member = take_member(rest, is_object);
      // A long string gets a run of its own, so that changes of its neighbours do not copy it.
      if (!run.empty() && member.value.size() > chunk_bytes_) break;
      run.push_back(member);
      members = rest;
    }
    CHECK(!run.empty());  // `wanted` is at least 1, whatever the bytes are.
    const uint64_t chunk = first_chunk ? *std::exchange(first_chunk, std::nullopt) : new_number();
    changed_[chunk] = {std::string_view(begin, run.back().value.end())};
    Run::append(directory, chunk, run);
    store_.meter.spend(kWorkOfJsonMember * run.size() + wanted);
    store_.meter.check();
  }
}

Text Editor::splice(Text container, std::span<const Splice> ascending) {
  if (ascending.empty()) return container;
  const bool is_object = form_of(container) == Form::kObject;
  Splicer splicer(ascending, is_object);
  if (!is_reference(container))
    return container_of(keep(splicer.apply(members_of(container), 0, /*is_last=*/true).parts()), is_object);

  const std::string_view old = document_.chunk(directory_of(container));
  std::string directory;
  Run run;
  size_t ordinal = 0;
  for (std::string_view rest = old; run.take(rest, is_object); ordinal += run.count) {
    if (!splicer.changes(ordinal, ordinal + run.count, rest.empty())) {
      directory += run.entry;
      continue;
    }
    const Text members = keep(splicer.apply(document_.chunk(run.chunk), ordinal, rest.empty()).parts());
    changed_[run.chunk] = {};
    put_runs(members, is_object, run.chunk, directory);
  }
  if (directory.empty()) return is_object ? "{}" : "[]";
  if (directory != old) changed_[directory_of(container)] = {keep({directory}), /*is_directory=*/true};
  return container;
}

void Editor::change(std::span<const Match> matches, const Change& change) {
  store_.meter.prepay(work_of_merging(matches.size()));
  store_.meter.check();
  const std::vector<const Match*> sorted = in_document_order(matches, store_.meter);
  const Text old = document_.root();
  const Text root = change_value(old, sorted, 0, matches.data(), change);
  CHECK(!root.empty() || old.empty());
  if (root.data() != old.data()) changed_[kRootChunk] = {root};
}

// `matches` are sorted, and their first `depth` ordinals lead to the value.
Text Editor::change_value(Text value, std::span<const Match* const> matches, size_t depth, const Match* first,
                          const Change& change) {
  const auto own_end = std::ranges::find_if(matches, [&](const Match* one) { return one->location.size() > depth; });
  if (auto next = own_end; next != matches.end()) {
    std::vector<Splice> splices;
    document_.visit(value, (*next)->location[depth], [&](const Child& child) {
      const auto end =
          std::find_if(next, matches.end(), [&](const Match* one) { return one->location[depth] != child.ordinal; });
      const Text changed = change_value(child.value, {std::exchange(next, end), end}, depth + 1, first, change);
      if (changed != child.value)
        splices.push_back({child.ordinal, child.ordinal + 1, changed.empty() ? changed : named(child.name, changed)});
      return next != matches.end() ? (*next)->location[depth] : Document::kNoMore;
    });
    value = splice(value, splices);
  }
  for (auto own = matches.begin(); own != own_end && !value.empty(); ++own)
    value = change(static_cast<size_t>(*own - first), value);
  return value;
}

// Each reference occurs in only one place. So a reference is unused if it is new or was in a changed chunk, and no
// changed chunk has it any more.
void Editor::drop_unused_chunks() {
  std::vector<Text> candidates = std::exchange(new_references_, {});
  std::set<uint64_t> used;
  for (const auto& [number, chunk] : changed_) {
    if (chunk.is_directory) continue;
    for_each_reference(stored_chunk(number), [&](Text reference) { candidates.push_back(reference); });
    for_each_reference(chunk.bytes, [&](Text reference) { used.insert(directory_of(reference)); });
  }
  for (const Text reference : candidates)
    if (!used.contains(directory_of(reference))) drop(reference, 0);
}

void Editor::drop(Text reference, size_t depth) {
  if (depth > limits::kMaxDocumentDepth) return;
  std::string_view rest = document_.chunk(directory_of(reference));
  changed_[directory_of(reference)] = {};
  for (Run run; run.take(rest, form_of(reference) == Form::kObject); changed_[run.chunk] = {})
    for_each_reference(document_.chunk(run.chunk), [&](Text inner) { drop(inner, depth + 1); });
}

Result<void> Editor::check_size() {
  drop_unused_chunks();
  uint64_t added = 0;
  uint64_t removed = 0;
  for (const auto& [number, chunk] : changed_) {
    added += chunk.bytes.size();
    removed += stored_chunk(number).size();
  }
  if (added <= removed || chunks_.bytes + added - removed <= store_.tuning->document_bytes) return {};
  return fail(ErrorCode::kTooLarge,
              fmt::format("ERR the document would exceed the limit of {} bytes", store_.tuning->document_bytes));
}

void Editor::commit() {
  if (changed_.empty()) changed_[kRootChunk] = {document_.root()};  // WATCH must see even a write that changes nothing.
  // A text may still be a view into a chunk of the store, which the first write makes invalid.
  if (!is_replaced_)
    for (auto& [number, chunk] : changed_) chunk.bytes = keep({chunk.bytes});
  const std::optional<Head> old = is_replaced_ ? store_.head(key_) : std::nullopt;
  if (old) store_.erase(key_);
  if (is_replaced_) {
    std::erase_if(changed_, [](const auto& chunk) { return chunk.second.bytes.empty(); });
    auto next = changed_.begin();
    ChunkName name(0);
    store_.fill(key_, Type::kDocument, changed_.size(), [&](size_t /*index*/) -> FieldView {
      name = ChunkName(next->first);
      return {name, next++->second.bytes};
    });
  } else {
    for (const auto& [number, chunk] : changed_) {
      if (chunk.bytes.empty())
        store_.erase_field(key_, ChunkName(number));
      else
        store_.set_field(key_, Type::kDocument, ChunkName(number), chunk.bytes);
    }
  }
  if (!old) return;
  if (store_.events != nullptr) store_.events->retract("new", key_);
  store_.set_expiry(key_, old->expire_at_ms);
}

}  // namespace mneme::kv::json
