// Changes a JSON document (document.h). The changes gather here, and reach the store only by commit(), so a command
// that fails on its way has no effect.
//
//   Editor editor = ...;
//   editor.change(select(path, editor.document()), [&](size_t match, Text array) {
//     const size_t size = editor.document().size(array);
//     return editor.splice(array, {{size, size, editor.stored(element)}});
//   });
//   TRY(editor.check_size());
//   editor.commit();
//
// Each Text that a method returns is valid until commit(). All methods may throw or suspend like those of Store.
#pragma once

#include <forward_list>
#include <map>
#include <vector>

#include "core/kv/json/document.h"
#include "core/kv/table/store.h"

namespace mneme::kv::json {

// Replaces the children [begin, end) of a container.
struct Splice {
  size_t begin = 0;
  size_t end = 0;
  std::string_view members;  // stored texts with commas between them, in an object with their names; may be empty
};

class Editor {
 public:
  // The view has the key's stored chunks. It is empty if the key does not exist, or if replace() is called first.
  Editor(Store& store, std::string_view key, const CollectionView& chunks);
  Editor(const Editor&) = delete;
  Editor& operator=(const Editor&) = delete;

  const Document& document() const { return document_; }  // The document with the changes so far.

  // Begins anew with this compact text, which outlives the editor.
  void replace(Text root);

  // A callback that gets the index of a match and its value, which includes the changes to inner matches. Returns the
  // new value, or an empty text to remove the value.
  using Change = std::function<Text(size_t match, Text value)>;
  // Calls `change` for inner matches before outer ones, and twice for a value that matches twice. Takes one pass,
  // however many matches there are. The root must not be removed.
  void change(std::span<const Match> matches, const Change& change);

  // Helpers for a Change callback. Each result may be put into only one place.
  Text stored(Text compact);
  Text splice(Text container, std::span<const Splice> ascending);
  Text splice(Text container, const Splice& one) { return splice(container, {&one, 1}); }
  // Builds a member. Returns `value` itself if the name is empty.
  Text named(std::string_view quoted_name, Text value);
  // Joins the parts into a text that the editor owns. Charges the meter first.
  Text keep(std::span<const std::string_view> parts);
  Text keep(std::initializer_list<std::string_view> parts) { return keep(std::span(parts)); }

  Result<void> check_size();  // The error's message is the reply for the client.
  void commit();              // Call check_size() first. The key keeps its expiry.

 private:
  struct Chunk {
    std::string_view bytes;  // Empty if the chunk is removed.
    bool is_directory = false;
  };
  class Splicer;

  std::string_view stored_chunk(uint64_t number) const;
  uint64_t new_number();
  Text change_value(Text value, std::span<const Match* const> matches, size_t depth, const Match* first,
                    const Change& change);
  Text container_of(std::string_view members, bool is_object);
  void put_runs(std::string_view members, bool is_object, std::optional<uint64_t> first_chunk, std::string& directory);
  void drop_unused_chunks();
  void drop(Text reference, size_t depth);

  Store& store_;
  const std::string_view key_;
  const size_t chunk_bytes_ = store_.tuning->document_piece_bytes;
  CollectionView chunks_;
  bool is_replaced_ = false;
  const Document document_;
  std::map<uint64_t, Chunk> changed_;
  std::vector<Text> new_references_;
  std::forward_list<std::string> kept_;
  uint64_t last_number_ = 0;  // The highest chunk number, or 0 if it is not known yet.
};

}  // namespace mneme::kv::json
