# test/run on several distributions and compilers, and .ci/run on one.
# Checked with actionlint only: this workflow has not run yet.
name: test
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read

jobs:
  gate:
    name: ${{ matrix.image }} ${{ matrix.cc }}
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    strategy:
      fail-fast: false
      matrix:
        image: ["debian:12", "debian:13", "ubuntu:24.04"]
        cc: [gcc, clang]
    container:
      image: ${{ matrix.image }}
      # The tests make namespaces, and overlay mounts, which cannot write to the container's own.
      options: --privileged --init --volume /tmp --volume /var/tmp
    env:
      CC: ${{ matrix.cc }}
      WEFT_WERROR: "true"
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
      - run: test/run

  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    container:
      image: debian:13
      # The journeys' disks are loop devices, with their images in /dev/shm.
      options: --privileged --cgroupns=host --init -v /tmp -v /var/tmp -v /dev:/dev
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
      - run: apt-get install -y --no-install-recommends bzip2
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run

  # Without dpkg, the user installs the libraries.
  fedora:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container:
      image: fedora:latest
      options: --privileged --init
    steps:
      - run: >-
          dnf install -y git gawk gcc meson util-linux iproute iputils nftables libuv-devel
          libseccomp-devel
          libmnl-devel libnftnl-devel protobuf-c-devel protobuf-c-compiler cjson-devel
          libsodium-devel libyaml-devel qrencode-devel libcurl-devel zlib-devel
      - uses: actions/checkout@v4
      - run: deploy/try --once
