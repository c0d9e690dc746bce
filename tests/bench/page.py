"""Runs the benchmarks, and writes their tables and their chart into the manual. `tests/bench/run page` calls it.

usage: page.py PROGRAMS VAULT LIBRARY [TABLE ...]

Each result is kept beside the programs, under the digest of all of them. So an interrupted run continues.
With names of tables, the other tables stay. The page says for each table which build and machine it is from.
"""

import hashlib
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import chart

Table = list[list[str]]

ROOT = Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs/reference/benchmarks.md"
CHART = ROOT / "docs/images/benchmarks.svg"
COMPONENT = ROOT / "tests/components/storage-rust-mem.wasm"
# The commands whose tables make up each table of the page.
COMMANDS = {
    "vault": ["clusters --peer {vault} --seconds 10"],
    "wrk": ["clusters --peer {vault} --parts wrk --seconds 3"],
    "instructions": ["instructions.py"],
    "neighbour": ["clusters --peer {vault} --parts neighbour --seconds 10"],
    "failovers": ["clusters --parts failovers --runs 3 --seconds 10"],
    "availability": ["availability.py --vault {vault}"],
    "large-failover": ["clusters --peer {vault} --parts large-failover"],
    "storages": ["clusters --parts storages --seconds 2"],
    "steady": ["clusters --parts soak --seconds 60 --rounds 4"],
    "zones": ["clusters --parts soak --seconds 30 --rounds 2 --latency 2 --sync 5"],
    "replication": [
        "clusters --parts standby-reads,replicated-writes,lag,promotion --seconds 2 --runs 3",
        "clusters --parts move",
    ],
    "large": [
        "clusters --parts entries --entries 1000000",
        "clusters --parts population --runs 3",
        "clusters --parts pki",
    ],
    "migration": ["migration"],
    "import": ["clusters --peer {vault} --parts import"],
    "plugins": ["plugins --library {library} --component {component}"],
}


def measure(programs: Path, command: str, results: Path, names: dict[str, str]) -> str:
    """Returns the output of a command, and runs it unless an earlier run has done so."""
    kept = results / re.sub(r"\W+", "-", command)
    if not kept.exists():
        program, *options = [word.format(**names) for word in command.split()]
        words = [str(programs / program), "--binary", str(programs / "strongroom")]
        if program == "plugins":
            words = ["taskset", "-c", "0", str(programs / program)]
        elif program.endswith(".py"):
            script = Path(__file__).with_name(program)
            words = [sys.executable, "-B", str(script), str(programs / "strongroom")]
        print(command, flush=True)
        # The disk would otherwise write the files of the last command during this one.
        os.sync()
        ran = subprocess.run(
            [*words, *options],
            stdout=subprocess.PIPE,
            text=True,
            check=True,
        )
        kept.write_text(ran.stdout)
    return kept.read_text()


def parse(output: str) -> list[Table]:
    blocks = re.findall(r"(?:^\|.*\n)+", output, re.MULTILINE)
    return [
        [
            [cell.strip() for cell in line.split("|")[1:-1]]
            for line in block.splitlines()
        ]
        for block in blocks
    ]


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


def render(table: Table) -> str:
    head, alignment, *rows = [f"| {' | '.join(row)} |" for row in table]
    # Capitalizes the headers, except for units and percentiles.
    head = re.sub(r"\| (?!p99|ns/)[a-z]", lambda it: it[0].upper(), head)
    text = "\n".join([head, alignment.replace(" ", ""), *rows])
    return re.sub(r"\b(the )?[pP]eer\b", "Vault", text)


def machine(strongroom: Path | str, vault: str) -> str:
    own, peer = [
        subprocess.check_output([program, "version"], text=True).strip()
        for program in (strongroom, vault)
    ]
    model = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    processor = f"{len(os.sched_getaffinity(0))} cores ({model[0] if model else os.uname().machine})"
    return f"Measured with {own} and {' '.join(peer.split()[:2]).rstrip(',')}, on {processor}."


def split(page: str, name: str) -> tuple[str, str, str]:
    """Returns the text before a table of the page, the table with its caption, and the text after it."""
    before, marker, rest = page.partition(f"<!-- {name} -->\n")
    table, end, after = rest.partition("<!-- end -->")
    if not end:
        sys.exit(f"{PAGE} lacks the comments <!-- {name} --> and <!-- end -->")
    return before + marker, table, end + after


def publish(name: str, output: str, caption: str) -> None:
    """Replaces a table of the page with the output of its commands, and draws the chart."""
    text = "\n\n".join([*map(render, condense(parse(output))), f"*{caption}*"])
    before, _, after = split(PAGE.read_text(), name)
    page = f"{before}{text}\n{after}"
    PAGE.write_text(page)
    charted = [parse(split(page, it)[1])[-1] for it in ("vault", "availability")]
    CHART.write_text(chart.draw(*charted))


def main() -> None:
    programs, vault, library = Path(sys.argv[1]).resolve(), sys.argv[2], sys.argv[3]
    chosen = sys.argv[4:] or list(COMMANDS)
    if unknown := set(chosen) - set(COMMANDS):
        sys.exit(f"unknown table {min(unknown)}; choose from {', '.join(COMMANDS)}")
    tools = {"instructions": "valgrind", "zones": "strace", "wrk": "wrk"}
    for table, tool in tools.items():
        if table in chosen and not shutil.which(tool):
            sys.exit(f"{tool} is missing; install it: apt install {tool}")
    caption = machine(programs / "strongroom", vault)
    digest = hashlib.sha256(caption.encode())
    for name in ("strongroom", "clusters", "migration", "plugins", vault):
        if (programs / name).exists():
            digest.update((programs / name).read_bytes())
    for name in ("instructions.py", "server.py"):
        digest.update(Path(__file__).with_name(name).read_bytes())
    results = programs / "results" / digest.hexdigest()[:16]
    results.mkdir(parents=True, exist_ok=True)
    names = {"vault": vault, "library": library, "component": str(COMPONENT)}
    failed: list[str] = []
    for name in chosen:
        try:
            outputs = [measure(programs, it, results, names) for it in COMMANDS[name]]
        except subprocess.CalledProcessError as error:
            print(f"{error.stdout}{error}", file=sys.stderr)
            failed.append(name)
        else:
            publish(name, "\n".join(outputs), caption)
    if failed:
        sys.exit(
            "some measurements have failed, and their tables are unchanged; "
            f"repeat them: tests/bench/run page {' '.join(failed)}"
        )


if __name__ == "__main__":
    main()
