"""Writes the bill of materials in the format CycloneDX, and the license texts of all linked crates and npm packages.

usage: materials.py PROGRAM VERSION BILL LICENSES [DEBIAN_PACKAGE ...]

Run it in the root of the repository. The Debian packages are those whose files the image contains.
"""

import hashlib
import json
import re
import subprocess
import sys
from pathlib import Path
from urllib.parse import quote

LICENSE_FILE = re.compile(r"licen[cs]e|copying|copyright|notice", re.IGNORECASE)
UI = Path("core/ui")


def output(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def linked_crates(*selection):
    """Returns the crates that these options of Cargo select as (name, version), each with its direct dependencies."""
    # Unlike "cargo metadata", this command leaves out what only tests and build scripts use.
    tree = output(
        "cargo", "tree", "--quiet", "--locked", *selection, "--color=never",
        "--edges=normal,no-proc-macro", "--prefix=depth",
    )
    crates, parents = {}, []
    for depth, name, version in re.findall(r"^(\d+)(\S+) v(\S+)", tree, re.MULTILINE):
        parents[int(depth):] = [(name, version)]
        crates.setdefault((name, version), set())
        if len(parents) > 1:
            crates[parents[-2]].add((name, version))
    return crates


def manifests(*selection, target=None):
    """Returns Cargo's description of each crate, by (name, version). The default target is this machine."""
    target = target or output("rustc", "--print=host-tuple").strip()
    text = output("cargo", "metadata", "--quiet", "--locked", *selection, "--format-version=1", f"--filter-platform={target}")
    return {(crate["name"], crate["version"]): crate for crate in json.loads(text)["packages"]}


def checksums():
    """Returns the SHA-256 digest of each downloaded crate, by (name, version)."""
    entry = r'name = "(.+)"\nversion = "(.+)"\nsource = .+\nchecksum = "(.+)"'
    return {(name, version): digest for name, version, digest in re.findall(entry, Path("Cargo.lock").read_text())}


def reference(crate):
    return "@".join(crate)


def crate_component(crate, manifest, digest):
    name, version = crate
    component = {"type": "library", "bom-ref": reference(crate), "name": name, "version": version}
    if manifest["license"]:
        # Old crates separate alternatives with a slash, which SPDX does not allow.
        component["licenses"] = [{"expression": re.sub(r" */ *", " OR ", manifest["license"])}]
    # Our own crates get no package URL: scanners would confuse them with public crates of the same name.
    if digest:
        component["purl"] = f"pkg:cargo/{name}@{quote(version)}"
        component["hashes"] = [{"alg": "SHA-256", "content": digest}]
    return component


def bundled_packages():
    """Returns the npm packages in the bundle of the web UI, each with its entry in the lock file."""
    packages = json.loads((UI / "package-lock.json").read_text())["packages"]
    return {path.removeprefix("node_modules/"): entry for path, entry in packages.items() if path and not entry.get("dev")}


def npm_component(name, entry):
    version = entry["version"]
    return {
        "type": "library",
        "name": name,
        "version": version,
        "licenses": [{"expression": entry["license"]}],
        "purl": f"pkg:npm/{name}@{quote(version)}",
    }


def debian_component(name):
    fields = output("dpkg-query", "--show", "--showformat=${Package} ${Version} ${Architecture}", name)
    name, version, architecture = fields.split()
    vendor = output("sh", "-c", '. /etc/os-release; echo "$ID"').strip()
    return {
        "type": "library",
        "name": name,
        "version": version,
        "description": "Only the container image contains files of this package.",
        "purl": f"pkg:deb/{vendor}/{name}@{quote(version)}?arch={architecture}",
    }


def license_texts(downloaded, bundled):
    """Returns each distinct license text once, after the names of the crates and npm packages that have it."""
    users = {}
    for manifest in downloaded:
        folder = Path(manifest["manifest_path"]).parent
        # A crate that bundles a C library has the license of that library in a subfolder.
        paths = sorted([*folder.glob("*"), *folder.glob("*/*")])
        files = [path for path in paths if LICENSE_FILE.match(path.name) and path.suffix != ".rs" and path.is_file()]
        texts = [path.read_text(encoding="utf-8", errors="replace").strip() for path in files]
        for text in texts or [f"License: {manifest['license']}. The crate contains no license file."]:
            users.setdefault(text, []).append(f"{manifest['name']} {manifest['version']}")
    for name, entry in bundled.items():
        # The repository has copies of these texts, so that a package build needs no Node.js.
        text = (UI / "licenses" / f"{name}.txt").read_text(encoding="utf-8").strip()
        users.setdefault(text, []).append(f"{name} {entry['version']}")
    rule = "=" * 80
    return "".join(f"{rule}\n{', '.join(names)}\n{rule}\n\n{text}\n\n" for text, names in users.items())


def main(program, version, bill, licenses, *debian_packages):
    crates, described, digests = linked_crates("--package=strongroom"), manifests(), checksums()
    root = ("strongroom", version)
    if root not in crates:
        sys.exit(f"the program has the version {version}, but this clone has another one; use the program's commit")
    libraries = sorted(crates.keys() - {root})
    application = crate_component(root, described[root], None)
    application["type"] = "application"
    application["hashes"] = [{"alg": "SHA-256", "content": hashlib.sha256(Path(program).read_bytes()).hexdigest()}]
    components = [crate_component(crate, described[crate], digests.get(crate)) for crate in libraries]
    bundled = bundled_packages()
    components += [npm_component(name, entry) for name, entry in bundled.items()]
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": application},
        "components": components + [debian_component(name) for name in debian_packages],
        "dependencies": [
            {"ref": reference(crate), "dependsOn": sorted(map(reference, used))}
            for crate, used in sorted(crates.items())
        ],
    }
    Path(bill).write_text(json.dumps(document, indent=2) + "\n")
    downloaded = [described[crate] for crate in libraries if crate in digests]
    Path(licenses).write_text(license_texts(downloaded, bundled), encoding="utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
