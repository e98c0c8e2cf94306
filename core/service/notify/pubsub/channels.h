// Publish and subscribe on one node: its subscriptions, and the three parts that talk to other nodes about them.
#pragma once

#include "core/service/notify/pubsub/notifier.h"
#include "core/service/notify/pubsub/pubsub.h"
#include "core/service/notify/pubsub/survey.h"

namespace mneme::node {

struct Channels {
  // All references outlive this object.
  Channels(Env& env, const Config& config, MapCache& map, replica::ReplicaTable& replicas, kv::EventQueue& events,
           Broadcast& broadcast)
      : subscriptions(env.scheduler, env.trace, env.tuning, replicas.forwards().reply_memory),
        pubsub(subscriptions, broadcast),
        survey(subscriptions, broadcast, map, replicas),
        notifier(env, config, map, events, pubsub, broadcast) {}

  // Answers the Channels of another node. kCorrupt: the question is malformed or of another kind. Does not suspend.
  Result<std::string> answer(std::string_view question) {
    if (question.starts_with(Notifier::kFilterQuestion)) return notifier.answer(question);
    if (question.starts_with(Survey::kQuestion)) return Survey::answer(subscriptions, question);
    return answer_pubsub(subscriptions, question);
  }

  Subscriptions subscriptions;
  PubSub pubsub;
  Survey survey;
  Notifier notifier;
};

}  // namespace mneme::node
