// The placement rules of a cluster (--together), which give related keys one slot without renaming them.
//
//   const SlotRules rules = TRY(SlotRules::parse("bull:*:,rq:"));
//   rules.slot_of("bull:mail:wait")   // the slot of "bull:mail:"
//   rules.slot_of("rq:job:7")         // the slot of "rq:"
//   rules.slot_of("rq:{a}:7")         // the slot of "a"
//
// In a rule, * stands for any bytes. The shortest prefix of a key that matches the rule acts as the key's hash tag. An
// explicit tag wins, and then the first rule that matches.
//
// A group's rules never change: sorted files keep stale keys after a split, and another slot would revive these. So
// other rules need new groups (layout.h), and the shard map has those of its live shards. Copies are cheap.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "core/base/hash.h"

namespace mneme::shard {

class SlotRules {
 public:
  static constexpr size_t kMaxRules = 32;  // each is tried on each key
  static constexpr size_t kLongestRule = 128;
  static constexpr size_t kLongestText = kMaxRules * (kLongestRule + 1);

  // `text` has rules with commas between them, and may be empty. Fails with kInvalid and an error message for
  // operators.
  static Result<SlotRules> parse(std::string_view text);
  // The text that parse() was given. This is also the encoding in logs and files.
  std::string_view text() const { return empty() ? std::string_view() : parsed_->text; }
  bool empty() const { return parsed_ == nullptr; }
  bool operator==(const SlotRules& other) const { return text() == other.text(); }

  uint16_t slot_of(std::string_view key) const { return mneme::slot_of(empty() ? key : hashed_part(key)); }

 private:
  struct Parsed {
    std::string text;
    std::vector<std::vector<std::string>> rules;  // For each rule, the segments around its stars.
  };

  std::string_view hashed_part(std::string_view key) const;

  std::shared_ptr<const Parsed> parsed_;
};

}  // namespace mneme::shard
