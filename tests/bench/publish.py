"""Writes measured tables into the two result pages, and derives the chart and the note on the build from them."""

import re
import sys
from pathlib import Path

import chart

Table = list[list[str]]

ROOT = Path(__file__).resolve().parents[2]
MANUAL = ROOT / "docs/reference/benchmarks.md"
RESULTS = ROOT / "tests/bench/results.md"
README = ROOT / "README.md"
CHART = ROOT / "docs/images/benchmarks.svg"
# The manual's command for a production build.
PRODUCTION = "cargo build --profile packaged"
CAPTION = re.compile(r"^\*(Measured with .*)\*$", re.MULTILINE)
BUILD = re.compile(r"(Strongroom v\S+).* Strongroom was built with `(.*)`\.")


def parse(output: str) -> list[Table]:
    blocks = re.findall(r"(?:^\|.*\n)+", output, re.MULTILINE)
    return [
        [
            [cell.strip() for cell in line.split("|")[1:-1]]
            for line in block.splitlines()
        ]
        for block in blocks
    ]


def render(table: Table) -> str:
    head, alignment, *rows = [f"| {' | '.join(row)} |" for row in table]
    # Capitalizes the headers, except for units and percentiles.
    head = re.sub(r"\| (?!p99|ns/)[a-z]", lambda it: it[0].upper(), head)
    text = "\n".join([head, alignment.replace(" ", ""), *rows])
    return re.sub(r"\b(the )?[pP]eer\b", "Vault", text)


def block(page: Path, name: str) -> re.Match[str]:
    """Finds the text between the comments `<!-- name -->` and `<!-- end -->` of a page."""
    pattern = rf"(?<=<!-- {name} -->\n).*?(?=<!-- end -->)"
    found = re.search(pattern, page.read_text(), re.DOTALL)
    return found or sys.exit(f"{page} lacks <!-- {name} --> and <!-- end -->")


def replace(page: Path, name: str, text: str) -> None:
    old = block(page, name)
    page.write_text(f"{old.string[: old.start()]}{text}\n{old.string[old.end() :]}")


def build_note() -> str:
    """Returns the sentences that name the measured build. They claim only what all captions of the manual say."""
    matches = [BUILD.search(it) for it in CAPTION.findall(MANUAL.read_text())]
    builds = {it.groups() if it else None for it in matches}
    build = builds.pop()
    if builds or not build:
        return "The results come from several releases or builds, which the captions name. Compare only results with the same caption."

    release, command = build
    note = f"The chart and the manual's benchmark tables come from {release}, and each caption names the commit and the machine."
    if command != PRODUCTION:
        return f"{note}\nThe server was built with `{command}`, so it is not the default production build."

    return (
        f"{note}\nThey show the production build that users get: `{PRODUCTION}` with the default features,\n"
        "which `config/package/build` packages by default."
    )


def chart_source(name: str) -> chart.Source:
    text = block(MANUAL, name)[0]
    return chart.Source(parse(text)[-1], CAPTION.findall(text)[0])


def write_summaries() -> None:
    """Draws the chart, and writes the note on the build."""
    CHART.write_text(chart.draw(chart_source("vault"), chart_source("availability")))

    note = build_note()
    for page in (MANUAL, README):
        replace(page, "build", note)


def write_tables(page: Path, name: str, tables: list[Table], caption: str) -> None:
    replace(page, name, "\n\n".join([*map(render, tables), f"*{caption}*"]))
    write_summaries()


if __name__ == "__main__":
    write_summaries()
