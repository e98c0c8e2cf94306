#!/bin/sh
# Creates the database at its first start, as the entry points of images do.
set -e
for folder in /usr/lib/postgresql/*/bin; do PATH=$folder:$PATH; done
if [ ! -e "$PGDATA/PG_VERSION" ]; then
  initdb --username=wallet --auth=trust --no-locale
  echo "host all all all trust" >>"$PGDATA/pg_hba.conf"
  echo "create table deposits (amount int)" | postgres --single postgres
fi
exec postgres -k "" -h "$LISTEN"
