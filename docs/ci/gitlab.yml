# GitLab: simulates 20,000 seeds on 8 machines for every push. Include this file in .gitlab-ci.yml, or copy it there.
# Set the project's variable MNEME_ARCHIVE to the URL of Mneme's archive, or to its path in the repository.
stages: [corpus, simulate, join]

.with_mneme:
  image: debian:13  # stock programs and Compose files need a privileged runner
  variables:
    MNEME_SIM_SCENARIO: kv  # or your scenario file or Compose file
  before_script:
    # Add the programs that your scenario runs.
    - apt-get update && apt-get install -y --no-install-recommends ca-certificates curl
    - |
      case ${MNEME_ARCHIVE:?must be the URL or the path of the archive} in
        *://*) curl -fsSL -o /tmp/mneme.tar.gz "$MNEME_ARCHIVE" ;;
        *) cp "$MNEME_ARCHIVE" /tmp/mneme.tar.gz ;;
      esac
      tar -xzf /tmp/mneme.tar.gz -C /usr/local --strip-components=1
    - mkdir -p results

corpus:
  extends: .with_mneme
  stage: corpus
  script:
    - mneme corpus run  # failures that were found earlier

simulate:
  extends: .with_mneme
  stage: simulate
  parallel: 8  # each machine finds its part of the seeds in CI_NODE_INDEX and CI_NODE_TOTAL
  # parallel:matrix sets these variables, too. If its jobs simulate different things, give them --shard 0/1.
  script:
    - |
      mneme sim --seeds 1..20000 --keep-going --json \
        --junit results/$CI_NODE_INDEX.xml --out results > results/$CI_NODE_INDEX.json
  artifacts:
    when: always
    paths: [results]
    reports:
      junit: results/*.xml

join:
  extends: .with_mneme
  stage: join
  when: always
  script:
    - mneme sim --merge results
