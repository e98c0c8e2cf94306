#include "core/service/notify/pubsub/channels.h"

#include "core/service/notify/pubsub/relay.h"

namespace mneme::node {

struct Channels::Numbered {
  static constexpr size_t kMaxDebts = 128 * limits::kKiB;

  Numbered(const LocalNode& local, Subscriptions& subscriptions)
      : events(Notifier::step(local.config), local.env.tuning.event_bytes),
        debts(Notifier::step(local.config), catch_up_timeout(local.config), kMaxDebts),
        inbox(subscriptions, events, debts),
        relay(local, subscriptions, inbox) {}

  PendingEvents events;
  MessageDebts debts;
  Inbox inbox;
  Relay relay;
};

Channels::Channels(const LocalNode& local)
    : subscriptions(local.env.scheduler, local.env.trace, local.env.tuning, local.replicas.forwards().reply_memory),
      scheduler_(local.env.scheduler),
      numbered_(std::make_unique<Numbered>(local, subscriptions)),
      pubsub(local, subscriptions, numbered_->relay),
      survey(subscriptions, local.peers.broadcast, local.map, local.replicas),
      notifier(local, pubsub, numbered_->relay, numbered_->events, numbered_->debts) {}

Channels::~Channels() = default;

void Channels::run() {
  (void)fiber::with_scope(scheduler_, [this](fiber::Scope& scope) {
    scope.spawn("relay", [this] { numbered_->relay.run(); });
    notifier.run();
  });
}

Result<std::string> Channels::answer(std::string_view question) {
  if (Relay::answers(question)) return numbered_->relay.answer(question);
  if (question.starts_with(Notifier::kFilterQuestion)) return notifier.answer(question);
  if (question.starts_with(Survey::kQuestion)) return Survey::answer(subscriptions, question);
  return answer_pubsub(subscriptions, question);
}

void Channels::prepare_subscription() { numbered_->relay.prepare_subscription(); }

size_t Channels::bytes() const {
  return subscriptions.bytes() + numbered_->relay.bytes() + numbered_->events.bytes() + numbered_->debts.bytes();
}

}  // namespace mneme::node
