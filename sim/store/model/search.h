// The model of searches: records with a field of each type, queries over them, and a verdict by brute force. It shares
// no code with core/search.
//
//   const SearchCase search = SearchCase::drawn(draw);
//   TRY(search.judge(TRY(ask(search.command(index))), records));
#pragma once

#include <functional>
#include <map>
#include <optional>

#include "core/protocol/reply_reader.h"
#include "sim/store/model/commands/values.h"

namespace mneme::sim::searches {

using types::Words;
using Draw = std::function<uint64_t(uint64_t count)>;  // a number below `count`

struct Schema {
  std::string prefix;
  bool is_json = false;
  bool has_graph = false;  // HNSW, which may miss a neighbour

  Words create(const std::string& index) const;
};

struct Record {
  using Point = std::array<int, 2>;

  static Record drawn(const Draw& draw, std::string version);
  // Sets the fields that the record has.
  Words write(const Schema& schema, const std::string& key) const;

  std::string version;  // unique to a write
  std::optional<int> number;
  Words tags;
  Words text;
  Point point{};
};

// The values that a key may have; several if the outcome of a write is unknown. Nullopt stands for a key outside the
// index.
using Candidates = std::vector<std::optional<Record>>;
using Records = std::map<std::string, Candidates>;

class SearchCase {
 public:
  static SearchCase of_all() { return {}; }
  static SearchCase drawn(const Draw& draw);

  Words command(const std::string& index) const;
  // Returns kCorrupt if no choice among the candidates explains the reply.
  Result<void> judge(const protocol::Reply& reply, const Schema& schema, const Records& records) const;

 private:
  enum class Order : uint8_t { kAny, kRising, kFalling, kNearest };
  struct Condition {
    std::string text = "*";
    std::function<bool(const Record&)> holds = [](const Record&) { return true; };
  };

  static Condition drawn_condition(const Draw& draw, int depth, int dialect);
  static Condition drawn_leaf(const Draw& draw);
  int rank_of(const Record& record) const;  // the lowest comes first
  // Returns the rank of each candidate, or nullopt for one that does not match.
  std::vector<std::optional<int>> ranks_of(const Candidates& candidates) const;

  Condition condition_;
  Order order_ = Order::kAny;
  int dialect_ = 2;
  size_t limit_ = 1000;
  Record::Point centre_{};
};

}  // namespace mneme::sim::searches
