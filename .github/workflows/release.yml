# Publishes the files of script/release for a tag such as v0.2.0.
name: release
on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12  # the oldest system on which the archive is to run
    env:
      LANG: C.UTF-8
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3  # with which script/bootstrap fetches GCC, CMake and Node.js
      - run: script/release
      - name: The tag names the program's version
        run: build/profiled/mneme --version | grep -F "mneme ${GITHUB_REF_NAME#v} ("
      - uses: actions/upload-artifact@v7
        with: {name: release, path: build/dist, if-no-files-found: error}

  try:
    name: The archive on a bare Debian ${{ matrix.debian }}
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    strategy:
      matrix:
        debian: [12, 13]
    container:
      image: debian:${{ matrix.debian }}-slim
    steps:
      - uses: actions/download-artifact@v8
        with: {name: release}
      - run: |
          sha256sum --check SHA256SUMS
          tar -xzf mneme-*-linux-*.tar.gz -C /usr/local --strip-components=1
          mneme sim --seeds 1..20 --verify

  publish:
    needs: try
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with: {name: release, path: files}
      - name: Docker takes the image
        run: |
          docker load --input files/mneme-*-image-*.tar
          docker run --rm "localhost/mneme:${GITHUB_REF_NAME#v}" --version
      - run: |
          gh release create "$GITHUB_REF_NAME" files/* --repo "$GITHUB_REPOSITORY" --verify-tag \
            --title "Mneme ${GITHUB_REF_NAME#v}" \
            --notes "CHANGELOG.md has the upgrade steps, and docs/store/INSTALLING.md says how to use these files."
        env:
          GH_TOKEN: ${{ github.token }}
