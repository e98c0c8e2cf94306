// Clients that block on a key of a Mixer. Both functions suspend, and return the errors of caller.h. After an error, a
// waiter may have taken an element of which the model does not know.
#pragma once

#include "sim/store/clients/mixer/witnesses.h"

namespace mneme::sim {

// Sends commands as a transaction, and judges their replies.
using Transact = std::function<Result<void>(const types::Commands&)>;

// One client waits for `key` while `writes` run. Whichever of them fills the key, it is served after the transaction.
Result<void> wait_beside_writes(const Scene& scene, const Transact& transact, const std::string& key,
                                const types::Commands& writes);
// Several clients wait for `key`, and some leave. The others must be served in their order of arrival. Only for a
// cluster without faults.
Result<void> wait_in_queue(const Scene& scene, const Transact& transact, const std::string& key);

}  // namespace mneme::sim
