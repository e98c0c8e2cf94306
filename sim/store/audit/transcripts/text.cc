#include "sim/store/audit/transcripts/text.h"

const char* mneme::sim::built_in_transcript_text() {
  return
#include <transcripts.inc>  // one string literal; see CMakeLists.txt
      ;
}

const char* mneme::sim::built_in_procedure_text() {
  return
#include <procedures.inc>
      ;
}
