// Runs a unit on the coordinator of its loan (loan.h), in a table that has only copies of the borrowed keys.
//
//   PrivateResult result = run_privately(cache, unit, borrowed);
//   if (result.wanted_listing) ...    // send it to all shards, add the reply to the unit, and run again
//   if (!result.wanted.empty()) ...   // borrow or fetch these, and run again
//
// The result depends only on the arguments, so names that a script computes from TIME or random numbers stay the same
// from one run to the next. A run has no effect, and does not suspend.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/kv/loans/borrowed_value.h"
#include "core/kv/reply_sink.h"
#include "core/kv/script_calls.h"

namespace mneme::kv {

// A script's call of KEYS or SCAN.
struct ListingCall {
  uint8_t database = 0;
  std::vector<std::string> words;

  auto operator<=>(const ListingCall&) const = default;
};

struct PrivateUnit {
  struct Command {
    const CommandSpec* spec = nullptr;
    Args args;
    CommandMeta meta;
  };

  std::vector<Command> commands;
  std::string_view audience;
  uint32_t cluster_version = 0;
  uint64_t pick = 0;  // random
  Meter::Budget budget;
  std::map<ListingCall, std::string> listings;  // with their replies, from before the loan
};

// What a loan has gathered so far.
struct Borrowed {
  using Name = std::pair<std::string, uint8_t>;  // key and database

  std::map<Name, BorrowedValue> values;
  std::map<std::string, std::string> scripts;  // entries of a ScriptTable
  LendReply clock;                             // has the times that the unit sees
};

struct PrivateResult {
  std::vector<WantedPart> wanted;             // if there are any, the rest is void
  std::optional<ListingCall> wanted_listing;  // the same
  bool is_over_budget = false;                // the same
  uint64_t work = 0;

  std::vector<std::string> replies;            // one for each command
  std::map<std::string, std::string> changes;  // by key; see changes.h
  std::vector<Publication> publications;
  EventQueue events;
  ScriptCalls script_calls;
  Lookups lookups;
};

[[nodiscard]] PrivateResult run_privately(const std::shared_ptr<Cache>& cache, const PrivateUnit& unit,
                                          const Borrowed& borrowed);

}  // namespace mneme::kv
