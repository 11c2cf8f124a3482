# Runs the release check, and each search as a job of its own. The searches block no change.
# Checked with actionlint only: this workflow has not run yet.
name: nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  test:
    name: ${{ matrix.command }}
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        command:
          - test/run --release
          - test/hunt sim fuzz system --minutes 120
          - test/hunt soak
          - test/hunt bench
          - test/hunt conformance
          - test/hunt builds
          - test/hunt variants
          - test/hunt vagrant
    container:
      image: debian:13
      # The journeys' disks are loop devices, with their images in /dev/shm.
      options: --privileged --cgroupns=host --init -v /tmp -v /var/tmp -v /dev:/dev
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git bzip2
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # some tests build the previous release
      - run: git config --global safe.directory "$PWD"
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          cache: false
      - run: ${{ matrix.command }}
      - name: Collect the results and the new cases, for git apply
        if: ${{ !cancelled() }}
        run: |
          git add docs/reference/tested.md test/sim/cases test/fuzz/corpus
          git diff --cached --binary >nightly.patch
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: nightly-${{ strategy.job-index }}
          path: nightly.patch
