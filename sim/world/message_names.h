// The names of the messages that are in flight in one direction of a connection (env::Stream::name_message).
//
//   names.announce("vote");
//   names.sent(0, 24);
//   names.of_first(10);       // " (vote)"
//   names.arrived(10);        // the other 14 bytes keep the name
#pragma once

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace mneme::sim {

class MessageNames {
 public:
  // Names the bytes of the next call of sent().
  void announce(std::string_view name) { append(announced_, name); }
  // Records that `count` bytes are sent, after `ahead` bytes that are in flight already.
  void sent(size_t ahead, size_t count) {
    if (!announced_.empty()) in_flight_.push_back({ahead, ahead + count, std::exchange(announced_, {})});
  }
  // Returns a suffix for a trace line about the first `count` bytes in flight, or an empty string if they have no
  // names.
  std::string of_first(size_t count) const {
    std::string names;
    for (const Named& named : in_flight_)
      if (named.begin < count) append(names, named.names);
    return names.empty() ? "" : " (" + names + ")";
  }
  // The first `count` bytes are no longer in flight.
  void arrived(size_t count) {
    for (Named& named : in_flight_) {
      named.begin -= std::min(named.begin, count);
      named.end -= std::min(named.end, count);
    }
    std::erase_if(in_flight_, [](const Named& named) { return named.end == 0; });
  }
  void forget_announced() { announced_.clear(); }
  void forget_in_flight() { in_flight_.clear(); }

 private:
  static constexpr size_t kMaxBytes = 120;  // The maximum length of a list of names.

  struct Named {
    size_t begin;  // An offset into the bytes in flight.
    size_t end;
    std::string names;
  };

  static void append(std::string& list, std::string_view name) {
    if (!list.empty()) list += ", ";
    list += name;
    if (list.size() > kMaxBytes) list.replace(kMaxBytes, std::string::npos, "...");
  }

  std::string announced_;
  std::vector<Named> in_flight_;
};

}  // namespace mneme::sim
