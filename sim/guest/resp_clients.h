// Clients for any store that speaks RESP. They send GET and SET, each value only once, and record the history.
//
// A client stays with a node until a command fails there, so it also finds a master among read-only replicas.
#pragma once

#include "core/protocol/reply_reader.h"
#include "sim/guest/scenario.h"
#include "sim/run/system.h"

namespace mneme::sim::guest {

class RespClients {
 public:
  // Both outlive this object.
  RespClients(const Scenario& scenario, Builder& builder) : scenario_(scenario), builder_(builder) {}

  // The program of a client, from 1. Returns when the faults end.
  void run(Env& env, uint32_t client);
  // Finds a node that accepts a write, and reads the keys of all acknowledged writes from it. False: try again later.
  bool read_back(Env& env);

  const check::History& history() const { return history_; }
  // After read_back().
  Verdict survival() const;

 private:
  class Link;
  // Returns whether the node has executed the command.
  bool perform(Env& env, Link& link, uint32_t client, const std::string& key, const std::optional<std::string>& value);

  const Scenario& scenario_;
  Builder& builder_;
  check::History history_;
  std::vector<Evidence> acknowledged_;  // writes to keys that are written only once, with the key as the value
  size_t read_back_ = 0;                // of these
  size_t lost_ = 0;
  std::vector<Evidence> first_lost_;  // the write, and the read that missed it
};

}  // namespace mneme::sim::guest
