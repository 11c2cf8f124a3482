#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Writes the page's files, compressed, as a C source: embed.py OUTPUT NODE_MODULES FILE...

The same input gives the same bytes. d3 comes as the four modules that the page calls: Debian's
whole node-d3 would install Node.js. Each module keeps its copyright line."""

import gzip
import os
import sys
import zlib

D3_MODULES = ("d3-array", "d3-color", "d3-interpolate", "d3-selection")
TYPES = {".html": "text/html", ".css": "text/css", ".js": "text/javascript",
         ".svg": "image/svg+xml"}


def read(path):
    with open(path, "rb") as f:
        return f.read()


def served(node_modules, sources):
    """{path in a URL: (content type, bytes)}"""
    files = {os.path.basename(source): read(source) for source in sources}
    files["d3.js"] = b"\n".join(read(os.path.join(node_modules, name, "dist", f"{name}.min.js"))
                                for name in D3_MODULES)
    return {"/" + name.removesuffix("index.html"): (TYPES[os.path.splitext(name)[1]], content)
            for name, content in sorted(files.items())}


def c_source(files):
    arrays, rows = [], []
    for number, (path, (kind, content)) in enumerate(files.items()):
        packed = gzip.compress(content, 9, mtime=0)
        arrays.append(f"static const uint8_t file{number}[] = {{ {','.join(map(str, packed))} }};")
        rows.append(f'\t{{ "{path}", "{kind}", {{ file{number}, {len(packed)} }}, '
                    f"{zlib.crc32(content)}u }},")
    return "\n".join(['#include "wire/page_http.h"', *arrays,
                      "const struct page_file page_files[] = {", *rows, "\t{ 0 },", "};", ""])


def main(output, node_modules, *sources):
    try:
        files = served(node_modules, sources)
    except FileNotFoundError as error:
        sys.exit(f"{error.filename} is missing: run 'deploy/install-packages build', or name the "
                 "directory with d3's modules: meson configure -Dnode_modules=DIR")
    with open(output, "w", encoding="ascii") as f:
        f.write(c_source(files))


if __name__ == "__main__":
    main(*sys.argv[1:])
