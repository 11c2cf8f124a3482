#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Writes the eBPF programs' object file as a C source: embed.py OBJECT OUTPUT"""

import sys

with open(sys.argv[1], "rb") as source, open(sys.argv[2], "w", encoding="ascii") as out:
    numbers = ",".join(map(str, source.read()))
    print('#include "fast/load.h"',
          f"_Alignas(8) const unsigned char load_object[] = {{ {numbers} }};",
          "const size_t load_object_size = sizeof(load_object);", sep="\n", file=out)
