"""Prints the SBOM of the program `seedlog` in the CycloneDX format: every library that the program contains.

python3 ci/lib/sbom.py VERSION TARGET      the version of seedlog, and the Rust target of the program
SOURCE_DATE_EPOCH=SECONDS              the time in the document (default: now)
"""

import json
import os
import re
import subprocess
import sys
import time
import tomllib
import uuid

version, target = sys.argv[1:]


def said(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def purl(name, of_version):
    return f"pkg:cargo/{name}@{of_version}"


# Each line is the depth of a crate in the tree, its name and its version. Procedural macros run in the compiler only.
tree = said(
    "cargo", "tree", "--locked", "--package", "seedlog-cli", "--target", target,
    "--edges", "normal,no-proc-macro", "--prefix", "depth",
)  # fmt: skip
needs, path = {}, []
for line in tree.splitlines():
    depth, name, of_version = re.match(r"(\d+)(\S+) v(\S+)", line).groups()
    crate = (name, of_version)
    del path[int(depth) :]
    if path:
        needs[path[-1]].add(crate)
    path.append(crate)
    needs.setdefault(crate, set())

metadata = json.loads(said("cargo", "metadata", "--locked", "--format-version", "1", "--filter-platform", target))
licences = {(each["name"], each["version"]): each["license"] for each in metadata["packages"]}
with open("Cargo.lock", "rb") as file:
    checksums = {(each["name"], each["version"]): each.get("checksum") for each in tomllib.load(file)["package"]}


def component(crate):
    found = {"type": "library", "bom-ref": purl(*crate), "name": crate[0], "version": crate[1], "purl": purl(*crate)}
    # Older crates write "MIT/Apache-2.0".
    if licences[crate]:
        found["licenses"] = [{"expression": licences[crate].replace("/", " OR ")}]
    if checksums[crate]:
        found["hashes"] = [{"alg": "SHA-256", "content": checksums[crate]}]
    return found


# The program is static, so it contains these two as well.
std = {"type": "library", "bom-ref": "rust-std", "name": "rust-std", "version": said("rustc", "--version").split()[1]}
libc_version = said("getconf", "GNU_LIBC_VERSION").split()[1]
libc = {"type": "library", "bom-ref": "glibc", "name": "glibc", "version": libc_version}
program = next(crate for crate in needs if crate[0] == "seedlog-cli")
libraries = sorted(crate for crate in needs if crate != program)
dependencies = [{"ref": purl(*crate), "dependsOn": sorted(purl(*need) for need in needs[crate])} for crate in libraries]
direct = sorted(purl(*need) for need in needs[program]) + ["rust-std", "glibc"]
seconds = int(os.environ.get("SOURCE_DATE_EPOCH", time.time()))
components = [component(crate) for crate in libraries] + [std, libc]
document = {
    "$schema": "http://cyclonedx.org/schema/bom-1.6.schema.json",
    "bomFormat": "CycloneDX",
    "specVersion": "1.6",
    # The same components have the same number.
    "serialNumber": uuid.uuid5(uuid.NAMESPACE_URL, json.dumps([version, target, components])).urn,
    "version": 1,
    "metadata": {
        "timestamp": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds)),
        "component": component(program) | {"type": "application", "name": "seedlog", "version": version},
    },
    "components": components,
    "dependencies": [{"ref": purl(*program), "dependsOn": direct}, *dependencies],
}
json.dump(document, sys.stdout, indent=1)
print()
