// Holds the times to live of copied keys and fields (replica/hold.h), and releases all held times in the cluster.
#pragma once

#include "cmd/store/import/account.h"
#include "cmd/store/import/page.h"
#include "cmd/store/import/replica/hold.h"
#include "cmd/store/import/target.h"

namespace mneme::cmd::importing {

Result<void> hold_times(Page& page, Account& account);  // Fails with kIo.

// Visits all keys once, and with `of_fields` all fields of hashes. Returns how many times were held. It may miss a key
// that a client renames meanwhile. May be repeated. Suspends.
Result<int64_t> release_times(Target& target, bool of_fields);

}  // namespace mneme::cmd::importing
