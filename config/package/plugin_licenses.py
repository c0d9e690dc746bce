"""Prints the license texts of the third-party crates in the archive of plugin files.

usage: plugin_licenses.py COMPONENT_FOLDER ...

Run it in the root of the repository.
"""

import sys
from typing import Any

from materials import license_texts, linked_crates, manifests

LIBRARIES = "plugin-libraries"
WASM = "wasm32-wasip2"

# The name and the version of a crate.
Crate = tuple[str, str]
Manifests = dict[Crate, dict[str, Any]]


def library_crates() -> Manifests:
    """Returns the crates of the native libraries. They are built with at most the features that the program selects."""
    feature = f"--features={LIBRARIES}/native"
    graph = linked_crates("--package=strongroom", f"--package={LIBRARIES}", feature)
    described = manifests(feature)

    found: Manifests = {}
    pending = [crate for crate in graph if crate[0] == LIBRARIES]
    while pending:
        crate = pending.pop()
        if crate not in found:
            found[crate] = described[crate]
            pending.extend(graph[crate])
    return found


def component_crates(folder: str) -> Manifests:
    """Returns the crates of a WASM component."""
    selection = [f"--manifest-path={folder}/Cargo.toml", "--features=wasm"]
    described = manifests(*selection, target=WASM)
    return {crate: described[crate] for crate in linked_crates(*selection, f"--target={WASM}")}


def main(*component_folders: str) -> None:
    crates = library_crates()
    for folder in component_folders:
        crates |= component_crates(folder)

    downloaded = [crates[crate] for crate in sorted(crates) if crates[crate]["source"]]
    sys.stdout.write(license_texts(downloaded, {}))


if __name__ == "__main__":
    main(*sys.argv[1:])
