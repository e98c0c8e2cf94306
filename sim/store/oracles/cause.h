// Says where and in which state replicas executed the operations of a violation, for `mneme explain`.
//
// The sentences state only what the oracle has observed. They name a fact if a correct execution depends on it: whether
// a leader was still the newest one, had committed in its term, or relied on a lease; what a session still had to know.
#pragma once

#include "sim/store/cluster/agreed_logs.h"

namespace mneme::sim {

inline std::string cause_of_read(const Execution& read) {
  std::string state = fmt::format("was a follower in term {}", read.term);
  if (read.leads && read.newest_term > read.term)
    state = fmt::format("still acted as leader of term {}, although a leader of term {} had committed entries,",
                        read.term, read.newest_term);
  else if (read.leads)
    state = fmt::format("{} term {}", read.committed_in_term ? "led" : "had committed nothing in", read.term);
  return fmt::format("n{} {} when it answered the read at index {} of group {}{}", read.node, state, read.index,
                     read.group, read.lease ? ", with a lease" : "");
}

inline std::string cause_of_repetition(const OpRecord& operation, const Execution& first, const Execution& again) {
  if (again.command.session) {
    std::string text =
        fmt::format("entry {} repeats number {} of the session, so n{} had to return the reply that entry {} gave",
                    again.index, again.command.sequence, again.node, first.index);
    if (again.highest_sequence > again.command.sequence)
      text += fmt::format("; in between, the session had gone on to number {}", again.highest_sequence);
    return text + (again.command.ack == 0 ? "; the client had acknowledged no reply"
                                          : fmt::format("; the client had acknowledged up to {}", again.command.ack));
  }
  const std::string entries =
      fmt::format("entry {} in term {} and entry {} in term {}", first.index, first.term, again.index, again.term);
  if (first.origin == again.origin)
    return fmt::format("one request of n{} was proposed twice, without a session, as {}", first.origin.node, entries);
  if (operation.attempts.size() == 1)
    return fmt::format("c{} sent the command once, without a session, and n{} submitted it twice, as {}",
                       operation.client, first.origin.node, entries);
  return fmt::format("c{} has no session, and sent the command again as if n{} had not executed it; it became {}",
                     operation.client, first.origin.node, entries);
}

// What the replica did, without its name: "answers GET k3 from its state at index 5".
inline std::string text_of(const Execution& execution, const OpRecord& operation) {
  const std::string text = operation.text();
  const std::string_view command = std::string_view(text).substr(text.find(' ') + 1);
  if (execution.read) return fmt::format("answers {} from its state at index {}", command, execution.index);
  return fmt::format("applies {}: entry {} of group {}", command, execution.index, execution.group);
}

// One or two sentences about the cause; empty: nothing is known beyond the summary. `executions` has those of each
// operation, by time.
inline std::string cause_of(std::span<const OpRecord> operations, std::span<const std::vector<Execution>> executions) {
  if (executions.empty() || executions.back().empty()) return "";
  const OpRecord& operation = operations.back();
  const Execution& first = executions.back().front();
  const Execution& last = executions.back().back();
  if (last.read) return cause_of_read(last);
  if (&first != &last && !first.read && first.group == last.group) return cause_of_repetition(operation, first, last);
  if (operation.outcome != ClientOutcome::kFailed) return "";
  return fmt::format("n{} had submitted the command, which was applied as entry {} of group {}, {} {} the refusal",
                     first.origin.node, first.index, first.group,
                     format_seconds(std::abs(first.at - operation.returned)),
                     first.at < operation.returned ? "before" : "after");
}

}  // namespace mneme::sim
