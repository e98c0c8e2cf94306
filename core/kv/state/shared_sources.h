// The sources of a node's scripts and libraries. All shards have the same ones, so equal texts share their memory.
#pragma once

#include <map>
#include <memory>
#include <string>

namespace mneme::kv {

class SharedSources {
 public:
  // The result may outlive this object.
  std::shared_ptr<const std::string> share(std::string_view text) {
    if (const auto known = state_->texts.find(text); known != state_->texts.end()) return known->second.lock();
    std::shared_ptr<const std::string> shared(new std::string(text), [state = state_](const std::string* one) {
      state->texts.erase(*one);
      state->bytes -= one->size();
      delete one;
    });
    state_->texts.emplace(*shared, shared);
    state_->bytes += text.size();
    return shared;
  }
  size_t bytes() const { return state_->bytes; }

 private:
  struct State {
    std::map<std::string_view, std::weak_ptr<const std::string>> texts;
    size_t bytes = 0;
  };

  std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace mneme::kv
