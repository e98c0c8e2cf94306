#!/usr/bin/env python3
"""Tests that each path of the repository that a job of .github/workflows uses exists when the job gets there.

A path below `build` must come from a script that the job has run before. To learn that, those scripts run in a copy of
script/, in which the tools that compile, train and pack do nothing but leave the program where Ninja would.
"""
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PATH = re.compile(r"(?<![\w/.-])(?:script|\.ci|tests|docs|build)/[\w/.-]*\w")
NINJA = """#!/bin/sh
mkdir -p "$2" && printf '#!/bin/sh\\necho "mneme 1.2.3 (0123abcd gcc-16 release)"\\n' >"$2/$3" && chmod +x "$2/$3"
"""
IDLE_TOOLS = ["script/bootstrap", "build/toolchain/bin/cmake"]
IDLE_MODULES = ["script/train.py", "script/release.py"]


def jobs_of(workflow):
    """Returns the text of each job, without comments."""
    text = re.sub(r"(?m)(^|\s)#.*", "", workflow).partition("\njobs:\n")[2]
    return re.split(r"(?m)^  [\w-]+:$", text)[1:]


def copy_scripts(folder):
    shutil.copytree(ROOT / "script", folder / "script")
    texts = {"script/ninja": NINJA, **dict.fromkeys(IDLE_TOOLS, "#!/bin/sh\n"), **dict.fromkeys(IDLE_MODULES, "")}
    for name, text in texts.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
        (folder / name).chmod(0o755)


def missing_paths(job):
    paths = PATH.findall(job)
    missing = [path for path in paths if not path.startswith("build/") and not (ROOT / path).exists()]
    if missing or not any(path.startswith("build/") for path in paths):
        return missing
    with tempfile.TemporaryDirectory() as name:
        copy_scripts(Path(name))
        for path in paths:
            if path.startswith("script/"):
                subprocess.run([path], cwd=name, check=True, capture_output=True, timeout=60)
            elif path.startswith("build/") and not Path(name, path).exists():
                missing.append(path)
    return missing


class Workflows(unittest.TestCase):
    def test_all_paths_exist(self):
        workflows = sorted((ROOT / ".github/workflows").iterdir())
        self.assertTrue(workflows)
        for workflow in workflows:
            jobs = jobs_of(workflow.read_text())
            self.assertTrue(PATH.search("".join(jobs)), workflow)
            self.assertEqual([path for job in jobs for path in missing_paths(job)], [], workflow)

    def test_wrong_paths_are_named(self):
        self.assertEqual(missing_paths("- run: script/release\n- run: build/release/mneme"), ["build/release/mneme"])
        self.assertEqual(missing_paths("- run: build/release/mneme\n- run: script/build"), ["build/release/mneme"])
        self.assertEqual(missing_paths("- run: script/build\n- run: build/release/mneme"), [])
        self.assertEqual(missing_paths("- run: .ci/absent"), [".ci/absent"])

    def test_only_the_tag_of_the_version_is_released(self):
        step = re.search(r"run: (.*--version \|.*)", (ROOT / ".github/workflows/release.yml").read_text())[1]
        with tempfile.TemporaryDirectory() as name:
            copy_scripts(Path(name))
            subprocess.run(["script/release"], cwd=name, check=True, capture_output=True, timeout=60)
            for tag, code in ("v1.2.3", 0), ("v1.2", 1), ("v1.2.4", 1):
                done = subprocess.run(["sh", "-ec", step], cwd=name, env=os.environ | {"GITHUB_REF_NAME": tag},
                                      capture_output=True, timeout=60)
                self.assertEqual(done.returncode, code, done)


unittest.main()
