#include "core/kv/pages/page_saver.h"

#include "core/base/bytes.h"
#include "core/kv/pages/prefetch.h"
#include "core/kv/stored/layout.h"

namespace mneme::kv {

namespace {

// Writes the entries of one value.
class PageOutput {
 public:
  PageOutput(const Fields& fields, storage::MemoryRunBuilder& out) : fields_(fields), out_(out) {}

  size_t bytes() const { return out_.bytes(); }
  void put(uint64_t page, uint64_t part, std::string_view content) {
    const auto number = static_cast<char>(part);
    out_.add({PageKey(fields_.generation, fields_.space, page).view(), {&number, 1}}, {content});
  }
  void drop(uint64_t page) {
    out_.add({PageKey(fields_.generation, fields_.space, page).view()}, {}, storage::EntryKind::kPrefixTombstone);
  }

  // The results of these two are valid until the next call.
  std::string_view encoded(const PageLink& link) {
    link_.clear();
    link.encode(link_);
    return link_;
  }
  // The first part of a page, without empty children. link_of(place) tells where a child is stored.
  std::string_view whole(const TreePage& page, auto link_of) {
    part_.clear();
    for (const TreePage::Item& item : page.items) prefetch_line(item.field);
    std::string bound;
    for (size_t at = 0, place = 0; at < page.items.size(); ++at) {
      if (page.is_leaf()) {
        append_insertion(part_, at, page.items[at].field->view());
      } else if (page.child(at).count() > 0) {
        bound.clear();
        Writer(bound).u64(page.items[at].number);
        append_insertion(part_, place++, {bound += page.items[at].name(), encoded(link_of(at))});
      }
    }
    return part_;
  }

 private:
  const Fields& fields_;
  storage::MemoryRunBuilder& out_;
  std::string link_;
  std::string part_;
};

struct PageSaver {
  PageLedger& ledger;
  PageOutput output;
  size_t max_bytes;

  bool save_children(FieldTree& tree, TreePage& page) {
    tree.drop_empty_children(page);
    for (const TreePage& child : page.inner->children) prefetch_line(child.changes.get());
    for (size_t at = 0; at < page.items.size(); ++at) {
      TreePage& child = page.child(at);
      if (child.state != TreePage::State::kDirty) continue;
      if (!save(tree, child)) return false;
      ledger.note_change(page,
                         [&](std::string& part) { append_replacement(part, at, {}, output.encoded(child.link)); });
    }
    return true;
  }

  bool save(FieldTree& tree, TreePage& page) {
    if (page.state != TreePage::State::kDirty) return true;
    if (output.bytes() >= max_bytes || (page.inner && !save_children(tree, page))) return false;
    if (page.link.number == 0) {
      page.link.number = ++ledger.last_page;
      add_part(page, output.whole(page, [&](size_t at) { return page.child(at).link; }));
    } else if (page.changes) {
      add_part(page, *page.changes);
      ledger.clear_changes(page);
    }
    page.state = TreePage::State::kClean;
    return true;
  }

  void add_part(TreePage& page, std::string_view part) {
    output.put(page.link.number, page.link.parts++, part);
    page.stored_bytes += static_cast<uint32_t>(kPartOverheadBytes + part.size());
  }
};

// Writes dirty pages whole, under numbers that are not in use yet.
PageLink copy_page(const TreePage& page, uint64_t& last_page, PageOutput& output) {
  if (page.state != TreePage::State::kDirty) return page.link;
  if (page.link.number != 0) output.drop(page.link.number);
  std::vector<PageLink> links;
  for (size_t at = 0; page.inner && at < page.items.size(); ++at)
    links.push_back(copy_page(page.child(at), last_page, output));
  if (page.count() > 0) output.put(++last_page, 0, output.whole(page, [&](size_t at) { return links[at]; }));
  return {page.link.sums, last_page, 1, page.link.height};
}

}  // namespace

bool save_pages(Fields& fields, storage::MemoryRunBuilder& out, size_t max_bytes) {
  PageLedger& ledger = fields.ledger;
  PageSaver saver{ledger, {fields, out}, max_bytes};
  PageDirectory directory{.longest_field = fields.longest_field};
  for (FieldTree& tree : fields.trees()) {
    if (tree.size() == 0) {  // a hash has lost its last deadline
      ledger.discard(std::exchange(tree.root, {}));
      continue;
    }
    if (!saver.save(tree, tree.root)) return false;
    directory.roots.push_back(tree.root.link);
  }
  for (; !ledger.dropped.empty(); ledger.dropped.pop_back()) {
    if (out.bytes() >= max_bytes) return false;
    saver.output.drop(ledger.dropped.back());
  }
  ledger.dropped.shrink_to_fit();
  ledger.added_bytes = 0;
  directory.last_page = ledger.last_page;
  saver.output.put(0, 0, directory.encoded());
  return true;
}

void copy_unsaved_pages(const Fields& fields, storage::MemoryRunBuilder& out) {
  PageOutput output(fields, out);
  PageDirectory directory{.last_page = fields.ledger.last_page, .longest_field = fields.longest_field};
  for (const FieldTree& tree : fields.trees())
    if (const PageLink root = copy_page(tree.root, directory.last_page, output); tree.size() > 0)
      directory.roots.push_back(root);
  for (const uint64_t page : fields.ledger.dropped) output.drop(page);
  output.put(0, 0, directory.encoded());
}

}  // namespace mneme::kv
