# GitHub Actions: simulates 20,000 seeds on 8 machines for every push. Copy this file to .github/workflows/, and set the
# repository's variable MNEME_ARCHIVE to the URL of Mneme's archive, or to its path in the repository.
name: simulate
on: push

env:
  MNEME_ARCHIVE: ${{ vars.MNEME_ARCHIVE }}
  MNEME_SIM_SCENARIO: kv  # or your scenario file or Compose file

jobs:
  prepare:
    runs-on: ubuntu-latest
    container: {image: "debian:13", options: --privileged}  # only stock programs and Compose files need --privileged
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates curl git
      - uses: actions/checkout@v7
      - run: |
          case ${MNEME_ARCHIVE:?must be the URL or the path of the archive} in
            *://*) curl -fsSL -o /tmp/mneme.tar.gz "$MNEME_ARCHIVE" ;;
            *) cp "$MNEME_ARCHIVE" /tmp/mneme.tar.gz ;;
          esac
          tar -xzf /tmp/mneme.tar.gz -C /usr/local --strip-components=1
      - run: mneme corpus run --github  # failures that were found earlier
      - uses: actions/upload-artifact@v7  # so all machines have the same build
        with: {name: mneme, path: /tmp/mneme.tar.gz}

  simulate:
    needs: prepare
    runs-on: ubuntu-latest
    container: {image: "debian:13", options: --privileged}
    strategy:
      fail-fast: false  # the other machines may find other bugs
      matrix:
        part: [0, 1, 2, 3, 4, 5, 6, 7]
    env:
      PART: ${{ matrix.part }}
    steps:
      # Add the programs that your scenario runs.
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {name: mneme, path: /tmp}
      - run: tar -xzf /tmp/mneme.tar.gz -C /usr/local --strip-components=1
      - run: |
          mkdir -p results
          mneme sim --seeds 1..20000 --shard "$PART/8" --keep-going --github --json \
            --junit "results/$PART.xml" --out results > "results/$PART.json"
      - uses: actions/upload-artifact@v7
        if: always()
        with: {name: "results-${{ matrix.part }}", path: results}

  join:
    needs: simulate
    if: always()
    runs-on: ubuntu-latest
    container: debian:13
    steps:
      - uses: actions/download-artifact@v8
        with: {name: mneme, path: /tmp}
      - uses: actions/download-artifact@v8
        with: {pattern: results-*, path: results, merge-multiple: true}
      - run: tar -xzf /tmp/mneme.tar.gz -C /usr/local --strip-components=1
      - run: mneme sim --merge results
