# postgres:17 and postgres:18, with conda-forge's programs. They have the official images' variables and paths, which
# moved in 18, their init scripts, and 18's refusal of a mount at the old path.
for major in 17 18; do
  have "postgres:$major" && continue
  need micromamba
  begin
  volume=/var/lib/postgresql/data data=/var/lib/postgresql/data
  [ "$major" -lt 18 ] || volume=/var/lib/postgresql data=/var/lib/postgresql/$major/docker
  chroot "$ROOT" groupadd -r -g 999 postgres
  chroot "$ROOT" useradd -r -u 999 -g postgres -d /var/lib/postgresql -s /bin/bash postgres
  chroot "$ROOT" install -d -o postgres -g postgres -m 1777 /var/lib/postgresql "$volume" /var/run/postgresql
  mkdir "$ROOT/docker-entrypoint-initdb.d"
  micromamba create -y -q -p "$ROOT/opt/postgresql" --relocate-prefix /opt/postgresql -c conda-forge \
    "postgresql=$major" zstd >/dev/null
  rm -rf "$ROOT"/opt/postgresql/{include,share/{doc,man}}
  script /usr/local/bin/docker-entrypoint.sh <"$here/postgres-entrypoint"
  finish "postgres:$major" debian:12 <<END
ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/opt/postgresql/bin PGDATA=$data LANG=C.UTF-8
ENV PG_MAJOR=$major PG_VERSION=$major.0-1.pgdg12+1
VOLUME $volume
EXPOSE 5432
STOPSIGNAL SIGINT
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["postgres"]
END
done
