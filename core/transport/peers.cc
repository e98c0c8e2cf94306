#include "core/transport/peers.h"

namespace mneme::node {

using protocol::FrameType;

void Peers::start(fiber::Scope& scope) {
  snapshots.start(scope);
  connections.start(scope);
  scope.spawn("pings", [this] { return map_gossip.run(); });
  scope.spawn("log ends", [this] { rollback_watch.run(); });
}

protocol::Answer Peers::judge(const protocol::Hello& hello) {
  if (hello.purpose != protocol::Purpose::kJoin) return connections.judge(hello);
  protocol::Answer answer{.cluster = identity_.cluster, .sender = identity_.node, .incarnation = identity_.incarnation};
  answer.accepted = open_;
  if (!open_) answer.refusal = "this node is in no cluster yet; try again in a moment";
  return answer;
}

void Peers::serve(env::Stream& stream, std::string first, const PeerServices& services,
                  const std::function<void()>& proven) {
  const auto peer =
      handshakes.accept(stream, std::move(first), [this](const protocol::Hello& hello) { return judge(hello); });
  if (!peer) return;
  proven();
  Result<void> ended;
  switch (peer->hello.purpose) {
    case protocol::Purpose::kJoin: ended = joining.serve(stream, *peer); break;
    case protocol::Purpose::kControl: ended = serve_control(stream, *peer, services); break;
    case protocol::Purpose::kBulk: ended = open_ ? snapshots.serve(stream, *peer) : Result<void>(); break;
  }
  if (!ended)
    env::log_event(env_.trace, {env::TraceEvent::kRoutine}, env::Level::kDebug, "peers",
                   "connection from n{} ended: {}", peer->hello.sender.value, ended.error().message);
}

Result<void> Peers::serve_control(env::Stream& stream, const Handshakes::Accepted& peer, const PeerServices& services) {
  const NodeId from = peer.hello.sender;
  ForwardReplyReader replies = forwarding.reply_reader();
  kv::StagedBatch staged;
  return fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) {
    auto take = [&](FrameType type, std::string_view body) -> Result<void> {
      if (!open_ && type == FrameType::kPing) map_gossip.take_version(from, body);
      if (!open_ && type != FrameType::kQuestion) return {};
      if (type != FrameType::kPing) (void)connections.use(from);
      switch (type) {
        case FrameType::kRaft: return raft.take(from, body);
        case FrameType::kForward:
        case FrameType::kForwardAtOnce:
        case FrameType::kForwardInTerm: forwarding.take_request(scope, from, type, body, staged); return {};
        case FrameType::kForwardPart: (void)staged.add(body); return {};  // take_request() finds what is missing
        case FrameType::kForwardReply: return forwarding.take_reply(body, replies);
        case FrameType::kPing: return map_gossip.take_ping(from, body);
        case FrameType::kMap: return map_gossip.take_map(body);
        case FrameType::kMapChange: return map_gossip.take_change(body);
        case FrameType::kWait: return services.take_wait(from, body);
        case FrameType::kWaitNotice: return services.take_wait_notice(from, body);
        case FrameType::kQuestion: return broadcast.take_broadcast_request(scope, from, body, services.respond);
        case FrameType::kAnswer: return broadcast.take_answer(body);
        default: return fail(ErrorCode::kCorrupt, "a frame that does not belong on a control connection");
      }
    };
    return connections.serve(stream, peer, [&](FrameType type, std::string_view body) {
      Result<void> taken = take(type, body);
      if (!taken && observer_) observer_->frame_refused(identity_.node, from, taken.error());
      return taken;
    });
  });
}

}  // namespace mneme::node
