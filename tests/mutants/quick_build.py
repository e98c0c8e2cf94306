#!/usr/bin/env python3
"""Builds a mneme in which a few .cc files of core are replaced, in a few CPU seconds. Never changes the work tree.

usage: quick_build.py OUTPUT PATCH...     for patches that change only .cc files of core

Only the replaced files are compiled, with -O1 and precompiled system headers. They are linked before the objects of
build/release, and the linker takes the first definition of each function. The release build inlines functions across
the files that it compiles together, which would bypass the replacement. So these files are compiled once more with
-fPIC, where GCC must assume that any function may be replaced. These objects are kept in build/mutants/quick.
"""
import hashlib
import json
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from hunt import ROOT, SCRATCH, Broken, say

RELEASE = ROOT / "build" / "release"
QUICK = SCRATCH / "quick"


class DoesNotCompile(Broken):
    pass


def run(line, cwd=RELEASE, error=Broken):
    done = subprocess.run(line, cwd=cwd, capture_output=True, text=True)
    if done.returncode != 0:
        raise error(f"{shlex.join(map(str, line))}\n{(done.stdout + done.stderr).strip()[-2000:]}")
    return done.stdout


class Builder:
    """Brings build/release up to date. Neither that build nor the sources may change while a Builder is in use."""

    def __init__(self):
        if not (RELEASE / "build.ninja").exists():
            run(["cmake", "--preset", "release"], ROOT)
        run(["ninja", "mneme"])
        QUICK.mkdir(parents=True, exist_ok=True)
        self.control = RELEASE / "mneme"
        self.units = json.loads((RELEASE / "compile_commands.json").read_text())
        self.link = shlex.split(run(["ninja", "-t", "commands", "-s", "mneme"]).split("&&")[1])
        self.cache = ["ccache"] if shutil.which("ccache") else []

    def units_of(self, folder):
        """Returns for each object of the library in core/`folder`: the compiler with its flags, object, source."""
        lines = [shlex.split(unit["command"]) for unit in self.units if f"/mneme_{folder}.dir/" in unit["command"]]
        return [([*line[:line.index("-o")], "-w", "-g0"], RELEASE / line[-3], line[-1]) for line in lines]

    def replaceable(self, name):
        """Returns the object that contains the file `name`, in a form in which each function can be replaced."""
        folder = Path(name).parts[1]
        for compiler, released, source in self.units_of(folder):
            if source.endswith(f"/{name}") or f'/{name}"' in Path(source).read_text():
                kept = QUICK / f"{folder}-{hashlib.sha256(released.read_bytes()).hexdigest()[:16]}.o"
                if not kept.exists():
                    say(f"compiling {name} and its neighbours for mutants")
                    run([*self.cache, *compiler, "-O2", "-fPIC", "-fsemantic-interposition", "-c", source, "-o",
                         kept.with_suffix(".part")])
                    kept.with_suffix(".part").rename(kept)
                return kept
        raise Broken(f"{name} is no part of build/release")

    def compiled(self, name, text):
        """Returns the object of the file `name` with this text. It is kept until the file's library changes."""
        kept = QUICK / f"{self.replaceable(name).stem}-{hashlib.sha256(text.encode()).hexdigest()[:16]}.o"
        if not kept.exists():
            with tempfile.TemporaryDirectory(dir=QUICK) as scratch:
                source = Path(scratch) / name
                source.parent.mkdir(parents=True)
                source.write_text(text)
                compiler = self.units_of(Path(name).parts[1])[0][0]
                run([*compiler, "-O1", "-c", source, "-o", source.with_suffix(".o")], error=DoesNotCompile)
                source.with_suffix(".o").rename(kept)
        return kept

    def build(self, texts, output):
        """`texts`: the new text of each file, by its path such as "core/raft/log.cc". May raise DoesNotCompile."""
        objects = [self.compiled(name, text) for name, text in texts.items()]
        objects += sorted({self.replaceable(name) for name in texts})
        rest = self.link[1:]
        rest[rest.index("-o") + 1] = output
        run([self.link[0], "-Wl,--allow-multiple-definition", *objects, *rest])


def patched(patches):
    """Returns the texts of the files that the patches change, by path."""
    names = sorted({name for patch in patches for name in re.findall(r"^\+\+\+ b/(\S+)", patch.read_text(), re.M)})
    with tempfile.TemporaryDirectory() as scratch:
        for name in names:
            if not re.fullmatch(r"core/(\w+/)+\w+\.cc", name):
                raise Broken(f"{name} is no .cc file of core; use script/mutants --patch")
            (Path(scratch) / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, Path(scratch) / name)
        for patch in patches:
            run(["git", "apply", "-C1", patch.resolve()], scratch)
        return {name: (Path(scratch) / name).read_text() for name in names}


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    try:
        Builder().build(patched([Path(name) for name in sys.argv[2:]]), Path(sys.argv[1]).resolve())
    except (Broken, OSError) as error:
        sys.exit(f"quick_build: {error}")
