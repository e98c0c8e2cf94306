// Tells whether the Host of a request can be the name of a foreign web page.
//
// A page at http://evil.example:9399 can make its name resolve to the node's address, and the browser then lets the
// page read the node's answers (DNS rebinding). Such a request has the page's name as its Host. That is never an
// address, nor a name that the public DNS cannot have.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace mneme::cmd::http {

// `host` is the Host header, with or without a port, or empty if the request has none. `own_names` have the same form.
bool may_be_foreign(std::string_view host, std::span<const std::string> own_names);

}  // namespace mneme::cmd::http
