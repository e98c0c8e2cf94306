# GitLab: simulates 20,000 seeds on 8 machines for every push. Include this file in .gitlab-ci.yml, or copy it there.
image: debian:bookworm
stages: [build, simulate, join]

build:
  stage: build
  script:
    - apt-get update && apt-get install -y git
    - git config --global --add safe.directory '*'  # the build is named after its commit
    - script/build release
    - build/release/mneme corpus run  # failures that were found earlier
  artifacts:
    paths: [build/release/mneme]

.with_mneme:
  before_script:
    - apt-get update
    - apt-get install -y libboost-context1.74.0 libfmt9 libssl3 libtomlplusplus3 libseccomp2 liburing2
    - install -m 755 build/release/mneme /usr/local/bin/
    - mkdir -p results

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
    - |
      mneme sim --merge results
