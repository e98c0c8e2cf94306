// A system whose only server calls a function of the test.
#pragma once

#include "mneme/sim/run/test_case.h"

inline mneme::sim::SystemKind one_server(void (*work)(mneme::sim::Builder&)) {
  using namespace mneme;
  struct OneServer final : sim::System {
    explicit OneServer(void (*given)(sim::Builder&)) : call(given) {}
    void build(sim::Builder& b) override {
      b.servers("s", 1, [this, &b](Env& env, uint32_t) -> Result<void> {
        const auto listener = MNEME_TRY(env.network.listen({"0.0.0.0", 1}));
        call(b);
        for (;;) env.clock.sleep_for(env.scheduler, 1s);
      });
    }
    sim::Verdict judge() override { return sim::Verdict::holds(); }
    void (*call)(sim::Builder&);
  };
  return sim::system_of("bank", "one server", {}, [work] { return std::make_unique<OneServer>(work); });
}

inline void keeps_money(mneme::sim::Builder&) {}
inline void loses_money(mneme::sim::Builder& b) { b.violated("money", "a coin is missing"); }
