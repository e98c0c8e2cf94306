// Publishes the keyspace events of the shards that this node leads (core/kv/events.h), and spreads their filter.
//
// The filter of the node's flag has stamp 0. CONFIG SET gives its filter a higher stamp than any that the reachable
// nodes have, and the highest stamp wins. While such a filter is on, each node repeats it to the others, so a node that
// has restarted, joined or been cut off learns it.
//
// The question is kFilterQuestion, a stamp u64 and the filter's letters. The answer is the same, for the filter that
// the recipient has afterwards.
#pragma once

#include "core/kv/events.h"
#include "core/service/notify/pubsub/pubsub.h"

namespace mneme::node {

class Notifier {
 public:
  // All references outlive the Notifier.
  Notifier(Env& env, const Config& config, MapCache& map, kv::EventQueue& events, PubSub& pubsub, Broadcast& broadcast);
  ~Notifier() { events_.on_commit = nullptr; }
  Notifier(const Notifier&) = delete;
  Notifier& operator=(const Notifier&) = delete;

  void run();  // until it is cancelled

  const kv::EventFilter& filter() const { return events_.filter; }
  void set_filter(const kv::EventFilter& filter);  // suspends; needs cluster version 2

  static constexpr char kFilterQuestion = 3;  // follows the kinds of pubsub.h
  // kCorrupt: the question is malformed. Does not suspend.
  Result<std::string> answer(std::string_view question);

 private:
  bool repeats_filter() const { return stamp_ != 0 && filter().is_on(); }
  std::string encoded_filter() const;
  void exchange_filters();
  void publish_some();

  Env& env_;
  MapCache& map_;
  kv::EventQueue& events_;
  PubSub& pubsub_;
  Broadcast& broadcast_;
  uint64_t stamp_ = 0;
  fiber::Condition has_work_;
};

}  // namespace mneme::node
