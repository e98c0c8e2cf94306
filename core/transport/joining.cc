#include "core/transport/joining.h"

#include <fmt/format.h>

#include "core/fiber/scope.h"
#include "core/store/tuning.h"
#include "core/transport/frame_stream.h"

namespace mneme::node {

using protocol::FrameType;

Result<NodeId> Joining::join(const env::Address& address, const std::string& own) {
  Admitted admitted = TRY(ask_in_time(address, own));
  const ClusterId cluster = admitted.map.cluster();
  map_.adopt_whole_if_newer(std::move(admitted.map));
  if (map_.map().cluster() != cluster)
    return fail(ErrorCode::kCorrupt, "the shard map in the reply is of another cluster");
  return admitted.id;
}

Result<shard::Map> Joining::fetch_map(const env::Address& address) { return TRY(ask_in_time(address, {})).map; }

Result<Joining::Admitted> Joining::ask_in_time(const env::Address& address, const std::string& own) {
  return fiber::with_deadline(env_.scheduler, env_.clock.timers(), env_.clock.now() + env_.tuning.join_timeout,
                              [&] { return ask(address, own); });
}

Result<Joining::Admitted> Joining::ask(const env::Address& address, const std::string& own) {
  const auto made =
      handshakes_.connect(address, {.purpose = protocol::Purpose::kJoin, .incarnation = identity_.incarnation});
  // A refused connection is no refusal to admit this node, so the error is not kRefused.
  if (!made) return fail(ErrorCode::kUnavailable, made.error().message);
  if (!made->said.accepted) return fail(ErrorCode::kUnavailable, made->said.refusal);
  FrameStream frames(*made->stream, made->keys.connecting, made->keys.accepting);
  std::string request;
  Writer writer(request);
  writer.blob(own);
  writer.blob(config_.rack);
  TRY(frames.put(FrameType::kJoin, request));

  const auto [type, reply] = TRY(frames.get());
  Reader reader(reply);
  const NodeId id = reader.id<NodeId>();
  if (type != FrameType::kJoinReply || !reader.ok())
    return fail(ErrorCode::kCorrupt, "the reply to the join request is malformed");
  if (!id) {
    const bool for_now = reader.u8() != 0;
    return fail(for_now ? ErrorCode::kUnavailable : ErrorCode::kRefused,
                std::string(as_text(reader.raw(reader.remaining())).substr(0, limits::kMaxReasonBytes)));
  }
  shard::Map map = TRY(shard::Map::decode(as_text(reader.raw(reader.remaining()))));
  if (map.cluster() != made->said.cluster || !map.node(id))
    return fail(ErrorCode::kCorrupt, "the shard map in the reply does not have this node");
  return Admitted{id, std::move(map)};
}

Result<protocol::Answer> Joining::greet(const env::Address& address) {
  const protocol::Hello hello{.purpose = protocol::Purpose::kJoin, .incarnation = identity_.incarnation};
  return TRY(handshakes_.connect(address, hello)).said;
}

Result<void> Joining::check_cluster(const env::Address& address) {
  const auto said = greet(address);
  if (!said || !said->cluster || said->cluster == identity_.cluster) return {};
  return fail(ErrorCode::kInvalid,
              fmt::format("the data directory belongs to cluster {:016x}, and {} to cluster {:016x}: check --data and "
                          "--join; a node enters another cluster with an empty directory",
                          identity_.cluster.value, env::to_string(address), said->cluster.value));
}

bool Joining::reaches_self(const env::Address& address) {
  const auto said = greet(address);
  return said && said->incarnation == identity_.incarnation;
}

Result<void> Joining::serve(env::Stream& stream, const Handshakes::Accepted& peer) {
  FrameStream frames(stream, peer.keys.accepting, peer.keys.connecting);
  const auto [type, request] = TRY(frames.get());
  Reader reader(request);
  const std::string address(reader.blob());
  const std::string rack(reader.blob());
  if (type != FrameType::kJoin || !reader.ok() || !reader.at_end())
    return fail(ErrorCode::kCorrupt, "a request to join is malformed");
  const Result<NodeId> id = admit_(peer.hello.incarnation, address, rack);
  std::string reply;
  Writer writer(reply);
  writer.id(id ? *id : NodeId());
  if (id) {
    map_.map().encode(reply);
  } else {
    const bool for_now = id.error().code == ErrorCode::kUnavailable || id.error().code == ErrorCode::kTimeout;
    writer.u8(for_now ? 1 : 0);
    reply += id.error().message;
  }
  return frames.put(FrameType::kJoinReply, reply);
}

}  // namespace mneme::node
