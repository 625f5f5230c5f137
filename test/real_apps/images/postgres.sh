# postgres:15, with POSTGRES_USER, POSTGRES_PASSWORD and POSTGRES_DB.
have postgres:15 && return
begin
chroot "$ROOT" groupadd -r -g 999 postgres
chroot "$ROOT" useradd -r -u 999 -g postgres -m -d /var/lib/postgresql -s /bin/bash postgres
mkdir -p "$ROOT/etc/postgresql-common"
packages postgresql-common
echo 'create_main_cluster = false' >>"$ROOT/etc/postgresql-common/createcluster.conf"
packages postgresql-15
rm -rf "$ROOT"/usr/lib/*/lib{LLVM,z3}* "$ROOT"/usr/lib/postgresql/15/lib/{bitcode,llvmjit*}
chroot "$ROOT" install -d -o postgres -g postgres -m 1777 /var/lib/postgresql/data /var/run/postgresql
script /usr/local/bin/docker-entrypoint.sh <<'END'
#!/bin/bash
set -e
[ "$1" = postgres ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  mkdir -p "$PGDATA"
  find "$PGDATA" ! -user postgres -exec chown postgres {} +
  exec setpriv --reuid postgres --regid postgres --init-groups "$0" "$@"
fi
chmod 700 "$PGDATA"
user=${POSTGRES_USER:-postgres}
db=${POSTGRES_DB:-$user}
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  [ -n "$POSTGRES_PASSWORD" ] || { echo "A new database needs POSTGRES_PASSWORD." >&2; exit 1; }
  initdb -U "$user" --pwfile <(echo "$POSTGRES_PASSWORD")
  echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
  pg_ctl -w -o "-c listen_addresses=''" start
  [ "$db" = postgres ] || createdb -U "$user" "$db"
  pg_ctl -w -m fast stop
  echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
fi
exec "$@"
END
finish postgres:15 debian:12 <<'END'
ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/usr/lib/postgresql/15/bin PGDATA=/var/lib/postgresql/data LANG=C.UTF-8
VOLUME /var/lib/postgresql/data
EXPOSE 5432
STOPSIGNAL SIGINT
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["postgres"]
END
