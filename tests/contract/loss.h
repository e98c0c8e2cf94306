// What connections do while packets are lost, as test bodies; see world.h. Include it last, like tests/test.h.
//
// These bodies take seconds, because they wait for TCP's own timers. The World needs one more member:
//
//   void lose_packets(uint16_t port, bool lose);   begins or ends the loss of all packets to and from a listener's port
//
// Lower bounds on a time show that the simulated network is not kinder than Linux. A slow machine cannot break them.
#pragma once

#include "tests/contract/network.h"

namespace mneme::contract {

inline constexpr Duration kSilenceLimit = 2s;
inline constexpr Duration kPatience = 60s;  // far less than the 15 minutes after which TCP gives up by itself

inline Result<size_t> read_a_byte(Env& env, env::Stream& stream) {
  uint8_t byte = 0;
  return fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + kPatience,
                              [&] { return stream.read({&byte, 1}); });
}

template <class World>
void retransmissions_back_off(World& world) {
  world.run([&] {
    Env& env = world.here();
    Link link = make_link(world);
    const Instant began = env.clock.now();
    world.lose_packets(link.listener->address().port, true);
    CHECK(link.near->write(as_bytes("x")).has_value());
    env.clock.sleep_for(env.scheduler, 3700ms);
    world.lose_packets(link.listener->address().port, false);
    CHECK(read_a_byte(env, *link.far) == size_t{1});
    CHECK(env.clock.now() - began > 5s);
  });
}

template <class World>
void a_lost_syn_is_repeated_after_a_second(World& world) {
  world.run([&] {
    Env& env = world.here();
    Link link = make_link(world);
    const Instant began = env.clock.now();
    world.lose_packets(link.listener->address().port, true);
    auto result = fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
      scope.spawn("heal", [&] {
        env.clock.sleep_for(env.scheduler, 50ms);
        world.lose_packets(link.listener->address().port, false);
      });
      TRY(env.network.connect(link.listener->address()));
      return {};
    });
    CHECK(result.has_value());
    CHECK(env.clock.now() - began > 900ms);
  });
}

template <class World>
void a_silence_limit_breaks_both_ends(World& world) {
  world.run([&] {
    Env& env = world.here();
    Link link = make_link(world);
    link.near->limit_silence(kSilenceLimit);
    link.far->limit_silence(kSilenceLimit);
    const Instant began = env.clock.now();
    world.lose_packets(link.listener->address().port, true);
    CHECK(link.near->write(content(1, 50'000)).has_value());
    CHECK(is(read_a_byte(env, *link.near), ErrorCode::kClosed));
    CHECK(env.clock.now() - began > kSilenceLimit - 100ms);
    CHECK(is(read_a_byte(env, *link.far), ErrorCode::kClosed));  // this end has sent nothing
  });
}

template <class World>
void a_slow_reader_is_not_silent(World& world) {
  world.run([&] {
    constexpr size_t kSize = 8'000'000;
    Env& env = world.here();
    Link link = make_link(world);
    link.near->limit_silence(kSilenceLimit);
    auto result = fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
      scope.spawn("writer", [&] { return write_pieces(*link.near, 7, kSize); });
      env.clock.sleep_for(env.scheduler, 2 * kSilenceLimit + 500ms);
      return read_pieces(*link.far, 7, kSize);
    });
    CHECK((result ? "" : result.error().message) == "");
  });
}

template <class World>
void loss_contract(World& world) {
  SECTION("a connection outlives an outage, and stays silent for a while after it") { retransmissions_back_off(world); }
  SECTION("a lost request to connect is repeated after a second") { a_lost_syn_is_repeated_after_a_second(world); }
  SECTION("limit_silence() breaks an end that sends, and one that does not") {
    a_silence_limit_breaks_both_ends(world);
  }
  SECTION("limit_silence() spares a peer that only does not read") { a_slow_reader_is_not_silent(world); }
}

}  // namespace mneme::contract
