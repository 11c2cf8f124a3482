# Looks for new defects each night, with fresh seeds and fuzzers. It blocks no change.
# Checked with actionlint only: this workflow has not run yet.
name: hunt
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  hunt:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: debian:13
      options: --privileged --init --volume /tmp --volume /var/tmp
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
      - run: test/hunt --minutes 120
      - if: ${{ !cancelled() }}
        run: test/hunt --only soak --minutes 60
      - name: Collect the new cases, for git apply
        if: ${{ !cancelled() }}
        run: |
          git config --global safe.directory "$PWD"
          git add test/sim/cases test/fuzz/corpus
          git diff --cached --binary >hunt.patch
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: hunt
          path: hunt.patch
