#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Writes the page's files, compressed, as a C source: embed.py OUTPUT [FILE...]

The same input gives the same bytes. The modules of d3 become one file, in which each keeps its
copyright line. Without a FILE, the page is one sentence that says so."""

import gzip
import os
import sys
import zlib

NO_PAGE = (b"This weftd was built without its page. Use 'weftctl status', or install d3 and build "
           b"with -Dpage=enabled.\n")
TYPES = {".html": "text/html", ".css": "text/css", ".js": "text/javascript",
         ".svg": "image/svg+xml"}


def read(path):
    with open(path, "rb") as f:
        return f.read()


def served(sources):
    """{path in a URL: (content type, bytes)}"""
    if not sources:
        return {"/": ("text/plain", NO_PAGE)}
    files = {os.path.basename(source): read(source) for source in sources}
    files["d3.js"] = b"\n".join([files.pop(name) for name in list(files) if name.startswith("d3-")])
    return {"/" + name.removesuffix("index.html"): (TYPES[os.path.splitext(name)[1]], content)
            for name, content in sorted(files.items())}


def c_source(files):
    arrays, rows = [], []
    for number, (path, (kind, content)) in enumerate(files.items()):
        packed = gzip.compress(content, 9, mtime=0)
        arrays.append(f"static const uint8_t file{number}[] = {{ {','.join(map(str, packed))} }};")
        rows.append(f'\t{{ "{path}", "{kind}", {{ file{number}, {len(packed)} }}, '
                    f"{zlib.crc32(content)}u }},")
    return "\n".join(['#include "wire/ctl/ctl.h"', *arrays,
                      "const struct page_file page_files[] = {", *rows, "\t{ 0 },", "};", ""])


def main(output, *sources):
    files = served(sources)
    with open(output, "w", encoding="ascii") as f:
        f.write(c_source(files))


if __name__ == "__main__":
    main(*sys.argv[1:])
