// The hits of a search that the client gets, and the reply of FT.SEARCH. WholeSearch (whole_search.h) fills a page.
#pragma once

#include <string>
#include <vector>

#include "core/search/query/results.h"

namespace mneme::search {

using Hit = BasicHit<std::string>;

struct Page {
  ResultsHead head;
  std::vector<Hit> hits;

  // Appends a reply in the canonical form (core/protocol/reply.h), but shaped for only one version of RESP.
  void put_reply(std::string& out, bool is_resp3) const;
};

}  // namespace mneme::search
