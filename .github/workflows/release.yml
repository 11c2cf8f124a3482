# A tag such as v0.2.0 publishes the image as ghcr.io/OWNER/REPOSITORY, and a release with the
# manifests that name it, the packages and the tarballs.
# The secret RELEASE_KEY is the private SSH key that signs them.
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
      - name: Build all files, and push the image
        env:
          TOKEN: ${{ github.token }}
          KEY: ${{ secrets.RELEASE_KEY }}
          REGISTRY_AUTH_FILE: /tmp/auth.json
        run: |
          skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          (umask 077 && cat >/tmp/key <<<"$KEY")
          deploy/packaging/release "$GITHUB_REF_NAME" --sign /tmp/key \
            --push "ghcr.io/${GITHUB_REPOSITORY,,}" \
            --url "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME"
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
