"""The report as one page, which needs no network and no script."""
from html import escape

import text
from counts import source

STYLE = """
:root { color-scheme: light dark; font: 15px/1.5 system-ui, sans-serif }
body { max-width: 72rem; margin: 2rem auto; padding: 0 1rem }
summary, .heads { display: grid; grid-template-columns: 2fr 1fr 1fr; gap: 1rem; border-bottom: 1px solid #8883 }
summary { cursor: pointer; font-variant-numeric: tabular-nums }
summary:hover { background: #8882 }
summary > :first-child::before { content: "\\25b8  " }
[open] > summary > :first-child::before { content: "\\25be  " }
details details summary > :first-child { padding-left: 1.5rem }
meter { width: 45% }
pre { font-size: 13px; overflow-x: auto }
pre i { display: block; padding-left: 5rem; font-family: system-ui; white-space: normal }
.unreached { background: #e5484d44 } .partly { background: #f5a52444 } .rare { background: #3e8bff33 }
"""


def folded(reach, path, content):
    bars = "".join(f'<span><meter max="100" value="{one.percent():.1f}"></meter> {one.percent():.1f} % of '
                   f"{one.reachable:,}</span>" if one.reachable else "<span>none</span>"
                   for one in (reach.share(reach.lines, path), reach.share(reach.branches, path)))
    return f"<details><summary><span>{escape(path)}</span>{bars}</summary>{content}</details>\n"


def listing(reach, remarks, file):
    rows = []
    for number, code in enumerate(source(file)[1:-1], 1):
        row = f"{number:>5}  {escape(code)}\n"
        if (file, number) in remarks:
            state, sentence = remarks[file, number]
            said = "" if state == "unreached" else f"<i>{escape(sentence)}</i>"
            row = f'<div class="{state}" title="{state}">{row}{said}</div>'
        rows.append(row)
    return f"<pre>{''.join(rows)}</pre>"


def html(reach):
    remarks, files = reach.remarks(), sorted({line.file for line in reach.lines})
    folders = "".join(folded(reach, folder, "".join(folded(reach, file, listing(reach, remarks, file))
                                                    for file in files if file.startswith(folder)))
                      for folder in reach.folders())
    return f"""<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>What the seeds reach</title><style>{STYLE}</style>
<h1>What the seeds reach</h1>
<p>{escape(text.totals(reach))}
<p>Open a folder and a file to see lines <span class="unreached">that never run</span>,
<span class="partly">with a branch that no seed takes</span>, and <span class="rare">with a rare branch</span>.
<div class="heads"><b>folder</b><b>lines</b><b>branches</b></div>
{folders}
"""
