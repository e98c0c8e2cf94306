# Runs each part of .ci/nightly as a job, on both supported versions of Debian. ci.yml explains the container.
name: nightly
on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: list
        run: echo "parts=$(.ci/nightly --list | jq -cRn '[inputs]')" >>"$GITHUB_OUTPUT"

  test:
    name: ${{ matrix.part }} on Debian ${{ matrix.debian }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 300  # for the greedy requests
    strategy:
      fail-fast: false
      matrix:
        debian: [12, 13]
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    container:
      image: debian:${{ matrix.debian }}
      options: --privileged --init
    env:
      LANG: C.UTF-8
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git zstd
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3  # with which script/bootstrap fetches GCC, CMake and Node.js
      - uses: actions/cache/restore@v6  # the cache of ci.yml
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/mneme-lint
          key: debian-${{ matrix.debian }}-${{ github.run_id }}
          restore-keys: debian-${{ matrix.debian }}-
      - run: .ci/nightly "$PART"
        env:
          PART: ${{ matrix.part }}
