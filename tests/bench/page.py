"""Runs the benchmarks, and writes their tables and their chart. `tests/bench/run page` calls it.

Each result is kept beside the programs, under the digest of all of them. So an interrupted run continues.
With names of tables, the other tables stay. Each table's caption names its build and machine.
"""

import argparse
import hashlib
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import publish
from publish import MANUAL, PRODUCTION, RESULTS, ROOT, Table

COMPONENT = ROOT / "tests/components/storage-rust-mem.wasm"
# The programs that a table needs, and that `tests/run tools` does not install.
TOOLS = {"instructions": "valgrind", "zones": "strace", "wrk": "wrk"}
COMPARISON = "clusters --peer {vault} --seconds 10"
# Index of the comparison's first column with a CPU time.
CPU_COLUMN = 7


def condense(tables: list[Table]) -> list[Table]:
    """Joins tables that have a column `result`, and keeps only the rows that have one."""
    if "result" not in tables[0][0]:
        return tables
    column = tables[0][0].index("result")
    rate = tables[0][0].index("per second")
    rows = [
        [
            row[0],
            row[column] if row[rate] == "–" else f"{row[rate]}/s, {row[column]}",
        ]
        for table in tables
        for row in table[2:]
        if row[column] not in ("", "–")
    ]
    return [[["measurement", "result"], ["---", "--:"], *rows]]


def without_cpu_times(tables: list[Table]) -> list[Table]:
    return [[row[:CPU_COLUMN] for row in tables[0]]]


def cpu_times(tables: list[Table]) -> list[Table]:
    rows = [
        [row[0], row[1].removesuffix(" per second"), *row[CPU_COLUMN:]]
        for row in tables[0]
        if row[CPU_COLUMN]
    ]
    return [rows]


@dataclass(frozen=True)
class Section:
    """A block of a result page, and the commands whose tables make it up."""

    page: Path
    commands: list[str]
    shape: Callable[[list[Table]], list[Table]] = condense


SECTIONS = {
    "vault": Section(MANUAL, [COMPARISON], without_cpu_times),
    "failovers": Section(
        MANUAL, ["clusters --parts failovers --ttls default,3s --runs 3 --seconds 10"]
    ),
    "availability": Section(
        MANUAL, ["availability.py --vault {vault} --results {results}/availability"]
    ),
    "neighbour": Section(
        MANUAL, ["clusters --peer {vault} --parts neighbour --seconds 10"]
    ),
    "large-failover": Section(
        MANUAL, ["clusters --peer {vault} --parts large-failover"]
    ),
    "storages": Section(MANUAL, ["clusters --parts storages --seconds 2"]),
    "steady": Section(MANUAL, ["clusters --parts soak --seconds 60 --rounds 4"]),
    "zones": Section(
        MANUAL, ["clusters --parts soak --seconds 30 --rounds 2 --latency 2 --sync 5"]
    ),
    "replication": Section(
        MANUAL,
        [
            "clusters --parts standby-reads,replicated-writes,lag,promotion --seconds 2 --runs 3",
            "clusters --parts move",
        ],
    ),
    "large": Section(
        MANUAL,
        [
            "clusters --parts entries --entries 1000000",
            "clusters --parts population --runs 3",
            "clusters --parts pki",
        ],
    ),
    "migration": Section(MANUAL, ["migration"]),
    "import": Section(MANUAL, ["clusters --peer {vault} --parts import"]),
    "cpu": Section(RESULTS, [COMPARISON], cpu_times),
    "wrk": Section(RESULTS, ["clusters --peer {vault} --parts wrk --seconds 3"]),
    "instructions": Section(RESULTS, ["instructions.py"]),
    "plugins": Section(
        RESULTS, ["plugins --library {library} --component {component}"]
    ),
    # This table comes last, because it compiles the server twice.
    "pgo": Section(RESULTS, ["pgo.py --clusters {programs}/clusters --vault {vault}"]),
}


def command_line(command: str, options: argparse.Namespace, results: Path) -> list[str]:
    names = vars(options) | {"component": COMPONENT, "results": results}
    program, *words = [word.format(**names) for word in command.split()]
    if program.endswith(".py"):
        script = Path(__file__).with_name(program)
        return [sys.executable, "-B", str(script), str(options.binary), *words]

    path = str(options.programs / program)
    if program == "plugins":
        return ["taskset", "-c", "0", path, *words]
    return [path, "--binary", str(options.binary), *words]


def measure(command: str, options: argparse.Namespace, results: Path) -> str:
    """Returns the output of a command, and runs it unless an earlier run has done so."""
    words = command_line(command, options, results)
    name = re.sub(r"\W+", "-", command)
    if command.startswith("pgo.py") and options.pgo_binary:
        words += ["--pgo-binary", str(options.pgo_binary)]
        name += digest_of([options.pgo_binary])

    kept = results / name
    if not kept.exists():
        print(command, flush=True)
        # The disk would otherwise write the files of the last command during this one.
        os.sync()
        kept.write_text(subprocess.check_output(words, text=True))
    return kept.read_text()


def digest_of(files: list[Path], text: str = "") -> str:
    digest = hashlib.sha256(text.encode())
    for file in files:
        digest.update(file.read_bytes())
    return digest.hexdigest()[:16]


def processor_name() -> str:
    info = Path("/proc/cpuinfo").read_text()
    model = re.search(r"model name\s*: (.*)", info)
    name = model[1] if model else os.uname().machine

    # A virtual machine may report the same name for several generations.
    family = re.search(r"cpu family\s*: (.*)", info)
    return f"{name}, family {family[1]}" if family else name


def caption_of(options: argparse.Namespace) -> str:
    own, peer = [
        subprocess.check_output([program, "version"], text=True).strip()
        for program in (options.binary, options.vault)
    ]
    peer = " ".join(peer.split()[:2]).rstrip(",")

    processor = f"{len(os.sched_getaffinity(0))} cores ({processor_name()})"
    return f"Measured with {own} and {peer}, on {processor}. Strongroom was built with `{options.built_with}`."


def results_folder(options: argparse.Namespace, caption: str) -> Path:
    files = [options.binary, options.vault]
    files += [options.programs / it for it in ("clusters", "migration", "plugins")]
    files += [Path(__file__).with_name(it) for it in ("instructions.py", "server.py")]

    folder: Path = options.programs / "results" / digest_of(files, caption)
    folder.mkdir(parents=True, exist_ok=True)
    return folder


def executable(text: str) -> Path:
    path = Path(text).absolute()
    if not shutil.which(path):
        raise argparse.ArgumentTypeError(f"{text} is not an executable file")
    return path


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/bench/run page", description=__doc__)
    add = parser.add_argument
    add("tables", nargs="*", metavar="TABLE", help=f"default: {', '.join(SECTIONS)}")
    add("--binary", type=executable, help="measures this server, and builds none")
    add("--built-with", metavar="COMMAND", help="the command that built --binary")
    add("--pgo-binary", type=executable, help="an existing build for the table pgo")
    # `tests/bench/run` passes these options.
    for name in ("--programs", "--vault", "--library"):
        add(name, type=Path, required=True, help=argparse.SUPPRESS)
    options = parser.parse_intermixed_args()

    if bool(options.binary) != bool(options.built_with):
        parser.error(
            "the captions name the build, so pass --binary and --built-with together,"
            f" such as --built-with config/package/pgo or --built-with '{PRODUCTION}'"
        )
    options.binary = options.binary or options.programs / "strongroom"
    options.built_with = options.built_with or PRODUCTION

    # The table pgo needs the production build as its baseline.
    known = [it for it in SECTIONS if it != "pgo" or options.built_with == PRODUCTION]
    options.tables = options.tables or known
    if unknown := set(options.tables) - set(known):
        parser.error(
            f"there is no table {min(unknown)} for this build; choose from {', '.join(known)}"
        )

    for table, tool in TOOLS.items():
        if table in options.tables and not shutil.which(tool):
            parser.error(f"{tool} is missing; install it: apt install {tool}")
    return options


def main() -> None:
    options = parse_options()
    caption = caption_of(options)
    results = results_folder(options, caption)

    failed: list[str] = []
    for name in options.tables:
        section = SECTIONS[name]
        try:
            outputs = [measure(it, options, results) for it in section.commands]
        except subprocess.CalledProcessError as error:
            print(f"{error.stdout}{error}", file=sys.stderr)
            failed.append(name)
        else:
            tables = section.shape(publish.parse("\n".join(outputs)))
            publish.write_tables(section.page, name, tables, caption)

    others = [
        name
        for name, section in SECTIONS.items()
        if caption not in publish.block(section.page, name)[0]
    ]
    if others:
        print(f"from another build or machine: {' '.join(others)}", file=sys.stderr)
    if failed:
        sys.exit(
            "some measurements have failed, and their tables are unchanged; "
            f"repeat the command for these tables: {' '.join(failed)}"
        )


if __name__ == "__main__":
    main()
