#include "sim/store/clients/races/reference.h"

#include "core/base/hash.h"
#include "core/kv/table/table.h"
#include "core/protocol/reply.h"
#include "core/protocol/resp.h"
#include "core/search/query/page.h"
#include "core/search/shard_search.h"

namespace mneme::sim::races {

namespace {

void fill_index(search::Index& index, const search::KeySource& source) {
  size_t bytes = 0;
  size_t bytes_of_node = 0;
  search::Footprint footprint{bytes, bytes_of_node, SIZE_MAX, source.snapshot.pace};
  const auto is_covered = [&](std::string_view key) {
    return std::ranges::any_of(index.schema.prefixes, [&](const std::string& some) { return key.starts_with(some); });
  };
  source.snapshot.visit("", [&](const kv::KeyEntry& entry) {
    search::StoredKey key(source, entry.key, entry.value);
    if (!is_covered(entry.key) || !key.is(index.schema.is_on_documents ? kv::Type::kDocument : kv::Type::kHash))
      return true;
    const auto values = [&](size_t attribute, const search::ValueVisitor& visitor) {
      return search::visit_values(key, index.schema.attributes[attribute], visitor);
    };
    index.put(entry.key, values, footprint);
    return true;
  });
}

// `query` has the words of FT.SEARCH after the name of the index. Errors are replies.
Result<search::Page> page_of(search::Index& index, const search::KeySource& source, kv::Args query) {
  const search::Index::View view = index.view();
  const search::IndexAt at{index, view, source};
  // The index has no graph, so the candidates are all keys with a vector.
  search::ShardSearch whole(at, [&](const search::Nearest& nearest, const search::Ids& within) {
    search::Vectors* vectors = index.vectors(nearest.attribute);
    return vectors != nullptr ? vectors->candidates(nearest.vector, nearest.count, nearest.breadth, within)
                              : search::Ids();
  });
  TRY(whole.parse(query, /*permissions=*/{}));
  const search::Part part = TRY(whole.answer({.max_bytes = kRealTuning.reply_bytes}));
  CHECK(part.kind == search::Part::Kind::kPage);
  std::string bytes;
  whole.results().append_to(bytes);
  search::ResultsReader reader(bytes);
  search::Page page{.head = reader.head};
  while (const std::optional<search::HitView> hit = reader.next())
    page.hits.push_back({std::string(hit->key), {}, {}, hit->score, hit->field_count, std::string(hit->fields)});
  return page;
}

}  // namespace

Reference::Reference(Env& env)
    : env_(env), wall_ms_(env.clock.wall().ms), resources_(std::make_shared<kv::Cache>(kRealTuning)) {
  clear();
}

bool Reference::knows(const kv::CommandSpec& row) { return !row.is(kv::kLocal) || row.group == "search"; }

void Reference::clear() { shard_.emplace(std::make_unique<kv::StateMachine>(resources_, kv::ShardState::whole())); }

uint64_t Reference::digest() { return fold(shard_->machine().table().digest(), shard_->machine().scripts().digest()); }

protocol::Reply Reference::execute(const Words& command, uint8_t database, bool is_resp3) {
  std::string canonical;
  if (command[0] == "FT.DROPINDEX") {
    canonical = apply({"MNEME.DROPINDEX", command[1]}, database);
  } else if (command[0] != "FT.SEARCH" && command[0] != "FT.INFO") {
    canonical = apply(command, database);
  } else if (const Result<std::string> reply = search(command, is_resp3)) {
    canonical = *reply;
  } else {
    protocol::put_error(canonical, reply.error().message);
  }
  std::string bytes;
  if (is_resp3)
    protocol::to_resp3(canonical, bytes);
  else
    protocol::downgrade(canonical, bytes);
  return protocol::parse_reply(bytes).value();
}

std::string Reference::apply(const Words& command, uint8_t database) {
  replica::Request request = client_request(command, database);
  request.meta.more_databases = limits::kMaxDatabases - limits::kDatabases;
  shard_->apply(std::array{&request}, wall_ms_);
  return std::move(request.text);
}

// For FT.INFO, only says whether the index exists.
Result<std::string> Reference::search(const Words& command, bool is_resp3) {
  kv::Table& table = shard_->machine().table();
  const std::vector<kv::indexes::Definition> all = kv::indexes::all_definitions(shard_->machine().scripts().all());
  const auto definition = std::ranges::find(all, command[1], &kv::indexes::Definition::name);
  if (definition == all.end()) return kv::indexes::no_such_index(command[1]);
  if (command[0] == "FT.INFO") return "+OK\r\n";

  const search::Blueprint blueprint(kv::indexes::parse_schema(definition->words()).value(), kRealTuning);
  search::Index index(blueprint);
  kv::Listing snapshot{.layers = table.snapshot(),
                       .ownership = table.key_ownership(),
                       .space = table.contents.keys.spaces[0],
                       .log_time_ms = wall_ms_};
  search::WorkingMemory memory(env_);
  search::WorkingMemory::Holder holder(memory);
  fill_index(index, {snapshot, holder});
  const std::vector<std::string_view> query(command.begin() + 2, command.end());
  std::string reply;
  TRY(page_of(index, {snapshot, holder}, query)).put_reply(reply, is_resp3);
  return reply;
}

}  // namespace mneme::sim::races
