#include "sim/store/scripts/text.h"

const char* mneme::sim::built_in_script_text() {
  return
#include <scripts.inc>
      ;
}
