# Builds the manual, and publishes that of main. Set the source of GitHub Pages to "GitHub Actions".
# Checked with actionlint only: this workflow has not run yet.
name: site
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - run: sudo deploy/packaging/install-packages docs
      - run: mkdocs build --strict -f deploy/packaging/mkdocs.yml
      - uses: actions/upload-pages-artifact@v3
        with:
          path: build-site

  publish:
    if: github.event_name == 'push'
    needs: build
    runs-on: ubuntu-24.04
    concurrency: pages
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    steps:
      - id: pages
        uses: actions/deploy-pages@v4
