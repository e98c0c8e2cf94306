# A wallet service on PostgreSQL and Redis, with a planted bug (wallet.py). ../compose_stack.py makes the image.
x-service: &service { image: wallet, restart: always, working_dir: /stack, volumes: [ ".:/stack:ro" ] }
services:
  db:
    <<: *service
    command: sh database.sh
    user: nobody
    stop_signal: SIGINT
    environment: { PGDATA: /var/lib/wallet, LISTEN: "*" }
    healthcheck: { test: "/usr/lib/postgresql/*/bin/pg_isready -h db" }
  cache:
    <<: *service
    command: redis-server --protected-mode no --dir /tmp
    healthcheck: { test: [CMD, redis-cli, -e, ping] }
  wallet:
    <<: *service
    command: python3 -B wallet.py
    environment: { PGHOST: db, CACHE: "redis://cache", WALLET: "0.0.0.0:8000" }
    depends_on: { db: { condition: service_healthy }, cache: { condition: service_healthy } }
  tests:
    image: wallet
    command: sleep infinity
    environment: { WALLET: "wallet:8000" }
    volumes: [ "./checks:/opt/antithesis/test/v1:ro" ]
    depends_on: [wallet]
x-mneme: { setup_complete: false }
