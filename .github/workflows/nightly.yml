# Runs each long suite as a job of its own. A release needs all of them green on one commit.
# Checked with actionlint only: this workflow has not run yet.
name: nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "suites=$(test/python -m wefttest.runner.suites)" >>"$GITHUB_OUTPUT"

  suite:
    name: ${{ matrix.suite }}
    needs: list
    runs-on: ubuntu-24.04
    # A suite's tests get 30 minutes. The rest is for packages, Weft's builds and Kubernetes'.
    timeout-minutes: 75
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    container:
      image: debian:13
      # The journeys' disks are loop devices, with their images in /dev/shm.
      options: --privileged --cgroupns=host --init -v /tmp -v /var/tmp -v /dev:/dev
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git bzip2
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # some tests build the previous release
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          cache: false
      - run: test/run --suite ${{ matrix.suite }} --junitxml=results.xml
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.suite }}-${{ github.sha }}
          path: results.xml
