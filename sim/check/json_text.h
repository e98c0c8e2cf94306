// Measures a JSON object before the JSON library reads it, and translates JSON to EDN.
//
// The library has no limits of its own, and needs about 16 bytes of memory for each element.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "core/base/error.h"

namespace mneme::check {

struct JsonExtent {
  size_t bytes = 0;    // up to the closing bracket; the whole text if there is none
  size_t members = 0;  // Members of the outermost object, including repeated names.
};

// Measures the object or array at the start of `text` without validating it. Fails with kTooLarge if it has more bytes
// or elements than file_text.h allows.
Result<JsonExtent> measure_json(std::string_view text);

// Translates one JSON value: {"f": "cas", "value": [null, 2.0]} gives {"f" "cas" "value" [nil 2]}. Errors are kInvalid,
// and name no line.
Result<std::string> json_to_edn(std::string_view json);

}  // namespace mneme::check
