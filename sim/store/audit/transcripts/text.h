// The files of this folder as one text. It is compiled by itself, so a changed transcript rebuilds nothing else.
#pragma once

namespace mneme::sim {

const char* built_in_transcript_text();
const char* built_in_procedure_text();  // the same for sim/store/procedures

}  // namespace mneme::sim
