// Publish and subscribe on one node: its subscriptions, and the parts that talk to other nodes about them.
#pragma once

#include <memory>

#include "core/service/local_node.h"
#include "core/service/notify/pubsub/notifier.h"
#include "core/service/notify/pubsub/pubsub.h"
#include "core/service/notify/pubsub/survey.h"

namespace mneme::node {

class Channels {
 public:
  explicit Channels(const LocalNode& local);  // `local` outlives this object
  ~Channels();

  void run();  // Runs until it is cancelled.
  // Answers a request from the Channels of another node. Fails with kCorrupt if the request is malformed or of another
  // kind. Does not suspend.
  Result<std::string> answer(std::string_view request);
  // Call right before adding subscriptions. Suspends; see Relay::prepare_subscription().
  void prepare_subscription();
  size_t bytes() const;

  Subscriptions subscriptions;

 private:
  struct Numbered;  // The parts that number messages, so that a node notices a missing one.

  fiber::Scheduler& scheduler_;
  const std::unique_ptr<Numbered> numbered_;

 public:
  PubSub pubsub;
  Survey survey;
  Notifier notifier;
};

}  // namespace mneme::node
