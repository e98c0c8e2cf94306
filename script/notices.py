"""Prints the licences of the third-party code that is compiled or linked into a program; cmd/package runs this.

usage: notices.py PROGRAM      which must be in the folder where Ninja has built it

The list comes from the build: each header, object file and static library that the program was made from belongs to a
Debian package, whose file `copyright` is the notice. So a new library needs no entry anywhere. A file of unknown origin
is an error. Shared libraries are no part of the program, and script/release.py adds the notices of those that it packs.
"""
import re
import subprocess
import sys
from pathlib import Path

SHARED_LIBRARY = re.compile(r"\.so(\.|$)")


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def inputs_of(program: Path) -> set[Path]:
    """Returns the files that Ninja's rules name, and those that the compiler and the linker have reported."""
    ninja = ["ninja", "-C", str(program.parent), "-n", "-t"]
    names = {program.name, *output_of(*ninja, "inputs", program.name).splitlines()}
    reported: set[str] = set()
    for record in output_of(*ninja, "deps").split("\n\n"):
        target, _, files = record.partition(": #deps")
        if target in names:
            reported.update(line.strip() for line in files.splitlines()[1:])
    if not reported:
        sys.exit(f"notices: Ninja has no record of the headers of {program}; build it again")
    return {(program.parent / name).resolve() for name in names | reported}


def own_folders(build: Path) -> list[Path]:
    """Returns the folders of the project, and that of GCC, whose licence asks for no notice in a compiled program."""
    cache = dict(re.findall(r"(?m)^(\w+):\w+=(.*)", (build / "CMakeCache.txt").read_text()))
    libgcc = output_of(cache["CMAKE_CXX_COMPILER"], "-print-libgcc-file-name").strip()
    return [folder.resolve() for folder in (build, Path(cache["CMAKE_HOME_DIRECTORY"]), Path(libgcc).parent)]


def owners_of(files: set[Path]) -> dict[Path, str]:
    """Returns the installed package of each file that has one. dpkg may know a file under /lib or under /usr/lib."""
    spellings = {name: file for file in files for name in (str(file), str(file).removeprefix("/usr"))}
    found = subprocess.run(["dpkg-query", "--search", *spellings], capture_output=True, text=True).stdout
    rows = re.findall(r"(?m)^([\w.+-]+)(?:[:,].*)?: (/.*)", found)
    return {spellings[name]: package for package, name in rows if name in spellings}


def packages_in(program: Path) -> list[str]:
    own = own_folders(program.parent)
    files = {file for file in inputs_of(program)
             if not any(map(file.is_relative_to, own)) and not SHARED_LIBRARY.search(file.name)}
    owners = owners_of(files)
    if unknown := sorted(map(str, files - owners.keys())):
        sys.exit(f"notices: the licence of {', '.join(unknown)} is unknown, because no Debian package has it")
    return sorted(set(owners.values()))


def main(program: Path) -> None:
    if not (program.parent / "build.ninja").exists():
        sys.exit(f"notices: {program} is not in its build folder, which tells what code it contains")
    for package in packages_in(program):
        print(f"\n\n=== The program was built with code of {package}, under these terms:\n", flush=True)
        sys.stdout.buffer.write(Path(f"/usr/share/doc/{package}/copyright").read_bytes())


if __name__ == "__main__":
    try:
        main(Path(sys.argv[1]).resolve())
    except (subprocess.CalledProcessError, OSError) as problem:
        sys.exit(f"notices: {problem}")
