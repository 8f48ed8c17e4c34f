# A tag such as v0.1.0 publishes the container image and creates a draft release with the packages and the Helm chart.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  # Runs the build scripts of dependencies, so it has no permission to publish.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - uses: actions/setup-node@v6
        with:
          node-version: 22
          package-manager-cache: false
      - run: python scripts/install.py
      - run: .venv/bin/python -m scripts.release dist
      - name: Check that the tag names the version of the packages
        run: ls "dist/sharelite-${GITHUB_REF_NAME#v}-py3-none-any.whl"
      - name: Add the Helm chart, under another name than the npm package
        working-directory: dist
        run: |
          version="${GITHUB_REF_NAME#v}"
          helm package ../deploy/helm --version "$version" --app-version "$version" --destination "$RUNNER_TEMP"
          mv "$RUNNER_TEMP/sharelite-$version.tgz" "sharelite-chart-$version.tgz"
          sha256sum "sharelite-chart-$version.tgz" >>SHA256SUMS
      - uses: actions/upload-artifact@v5
        with:
          name: dist
          path: dist

  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v6
        with:
          name: dist
          path: dist
      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - run: docker buildx build --platform linux/amd64,linux/arm64 --push --tag "ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}" .
      - run: gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag --notes-file dist/RELEASE_NOTES.md
        env:
          GH_TOKEN: ${{ github.token }}
