#include "core/service/notify/pubsub/channels.h"

#include "core/service/notify/pubsub/relay.h"

namespace mneme::node {

struct Channels::Numbered {
  static constexpr size_t kMaxDeliveries = 128 * limits::kKiB;

  Numbered(const LocalNode& local, Subscriptions& subscriptions)
      : events(Notifier::step(local.config), local.env.tuning.event_bytes),
        deliveries(Notifier::step(local.config), catch_up_timeout(local.config), kMaxDeliveries),
        inbox(subscriptions, events, deliveries),
        relay(local, subscriptions, inbox) {}

  PendingEvents events;
  PendingDeliveries deliveries;
  Inbox inbox;
  Relay relay;
};

Channels::Channels(const LocalNode& local)
    : subscriptions(local.env.scheduler, local.env.trace, local.env.tuning, local.replicas.forwards().reply_memory),
      scheduler_(local.env.scheduler),
      numbered_(std::make_unique<Numbered>(local, subscriptions)),
      pubsub(local, subscriptions, numbered_->relay),
      survey(subscriptions, local.peers.broadcast, local.map, local.replicas),
      notifier(local, pubsub, numbered_->relay, numbered_->events, numbered_->deliveries) {}

Channels::~Channels() = default;

void Channels::run() {
  (void)fiber::with_scope(scheduler_, [this](fiber::Scope& scope) {
    scope.spawn("relay", [this] { numbered_->relay.run(); });
    notifier.run();
  });
}

Result<std::string> Channels::answer(std::string_view request) {
  if (Relay::answers(request)) return numbered_->relay.answer(request);
  if (request.starts_with(SharedFilter::kFilterRequest)) return notifier.shared_filter().answer(request);
  if (request.starts_with(Survey::kRequestTag)) return Survey::answer(subscriptions, request);
  return answer_pubsub(subscriptions, request);
}

void Channels::prepare_subscription() { numbered_->relay.prepare_subscription(); }

size_t Channels::bytes() const {
  return subscriptions.bytes() + numbered_->relay.bytes() + numbered_->events.bytes() + numbered_->deliveries.bytes();
}

}  // namespace mneme::node
