# GitHub Actions: simulates 20,000 seeds on 8 machines for every push. Copy this file to .github/workflows/.
name: simulate
on: push

jobs:
  build:
    runs-on: ubuntu-latest
    container: debian:bookworm
    steps:
      - run: apt-get update && apt-get install -y git
      - uses: actions/checkout@v7
      - run: git config --global --add safe.directory '*'  # the build is named after its commit
      - run: script/build release
      - run: build/release/mneme corpus run --github  # failures that were found earlier
      - uses: actions/upload-artifact@v7
        with: {name: mneme, path: build/release/mneme}

  simulate:
    needs: build
    runs-on: ubuntu-latest
    container: debian:bookworm
    strategy:
      fail-fast: false  # the other machines may find other bugs
      matrix:
        part: [0, 1, 2, 3, 4, 5, 6, 7]
    env:
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/download-artifact@v8
        with: {name: mneme}
      - run: |
          apt-get update
          apt-get install -y libboost-context1.74.0 libfmt9 libssl3 libtomlplusplus3 libseccomp2 liburing2
          install -m 755 mneme /usr/local/bin/
          mkdir results
      - run: |
          mneme sim --seeds 1..20000 --shard $PART/8 --keep-going --github --json \
            --junit results/$PART.xml --out results > results/$PART.json
      - uses: actions/upload-artifact@v7
        if: always()
        with: {name: "results-${{ matrix.part }}", path: results}

  join:
    needs: simulate
    if: always()
    runs-on: ubuntu-latest
    container: debian:bookworm
    steps:
      - uses: actions/download-artifact@v8
        with: {name: mneme}
      - uses: actions/download-artifact@v8
        with: {pattern: results-*, path: results, merge-multiple: true}
      - run: |
          apt-get update
          apt-get install -y libboost-context1.74.0 libfmt9 libssl3 libtomlplusplus3 libseccomp2 liburing2
          install -m 755 mneme /usr/local/bin/
      - run: |
          mneme sim --merge results
