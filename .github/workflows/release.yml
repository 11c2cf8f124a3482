# A tag such as v0.2.0 publishes the image as ghcr.io/OWNER/REPOSITORY, and a release with the
# manifests, the chart and the packages. The latest release is also an apt repository.
# The secret RELEASE_KEY signs them: see docs/internals/releasing.md.
# Checked with actionlint only: this workflow has not run yet.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # A package that is built on the oldest supported Debian also installs on the newer ones.
    container: debian:12
    permissions:
      contents: read
      packages: write
    defaults:
      run:
        shell: bash
    steps:
      - run: |
          apt-get update
          apt-get upgrade -y
          apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
      - run: deploy/packaging/install-packages build ebpf try deb rpm tarball cross push
      - run: deploy/packaging/publish
        env:
          REGISTRY: ghcr.io
          GITHUB_TOKEN: ${{ github.token }}
          RELEASE_KEY: ${{ secrets.RELEASE_KEY }}
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: build-packages/weft-*/
          if-no-files-found: error

  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes weft-*/*
