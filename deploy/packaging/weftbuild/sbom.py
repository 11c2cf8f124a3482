# SPDX-License-Identifier: Apache-2.0
"""Writes the image's software bill of materials (SBOM) in the CycloneDX 1.5 format.

Every file is listed with its SHA-256, under the component that it comes from. The package URL
(purl) of a Debian package has its source package in `upstream`, because Debian tracks
vulnerabilities by source package. The document has no timestamp or serial number, so that it is
reproducible.

Debian's licence information is not reliably machine-readable, so each package refers to its
copyright file in the image instead.
"""

import hashlib
import json
import platform
from urllib.parse import quote

LICENCE = "GPL-3.0-or-later"  # applies to the built programs: see docs/reference/licence.md


def purl(package, release):
    upstream = quote(f"{package.source}@{package.source_version}", safe=":")
    return (f"pkg:deb/debian/{quote(package.name)}@{quote(package.version, safe=':')}"
            f"?arch={package.architecture}&distro=debian-{release}&upstream={upstream}")


def file_component(row):
    content = row.source
    if not isinstance(content, bytes):
        with open(content, "rb") as f:
            content = f.read()
    return {"type": "file", "name": row.path,
            "hashes": [{"alg": "SHA-256", "content": hashlib.sha256(content).hexdigest()}]}


def package_component(package, rows, inside, release):
    notice = f"/usr/share/doc/{package.name}/copyright"
    facts = [("source", f"{package.source} {package.source_version}"),
             *(("linked-into", program) for program in inside),
             *(("copyright", row.path) for row in rows if row.path == notice)]
    return {"type": "library", "bom-ref": package.name, "name": package.name,
            "version": package.version, "purl": purl(package, release),
            "supplier": {"name": "Debian"},
            "properties": [{"name": f"weft:{name}", "value": value} for name, value in facts],
            "components": [file_component(row) for row in rows if row.package == package]}


def document(image, version, rows, embedded):
    """Returns the SBOM as bytes. Each row describes a file by its path, source and package (None
    for Weft's own files). `embedded` is {Package: paths of the programs that embed its code}."""
    release = platform.freedesktop_os_release().get("VERSION_ID", "sid")
    packages = sorted({row.package for row in rows if row.package} | set(embedded), key=str)
    weft = {"type": "application", "bom-ref": "weft", "name": "weft", "version": version,
            "purl": f"pkg:generic/weft@{quote(version)}", "licenses": [{"expression": LICENCE}],
            "components": [file_component(row) for row in rows if not row.package]}
    system = {"type": "operating-system", "bom-ref": "debian", "name": "debian", "version": release}
    names = [package.name for package in packages]
    return json.dumps({
        "bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
        "metadata": {"component": {
            "type": "container", "bom-ref": "image", "name": "weft", "version": version,
            "purl": f"pkg:oci/weft@{image.digest}?arch={image.architecture}"}},
        "components": [weft, system, *(package_component(package, rows, embedded.get(package, ()),
                                                         release) for package in packages)],
        "dependencies": [{"ref": "image", "dependsOn": ["debian", "weft"]},
                         {"ref": "debian", "dependsOn": names},
                         {"ref": "weft", "dependsOn": names}]}, indent=1).encode() + b"\n"
