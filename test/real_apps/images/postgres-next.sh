# postgres-next:17 is postgres:15 with the programs of another major version, from conda-forge.
have postgres-next:17 && return
. "$here/postgres.sh"
need micromamba
begin
micromamba create -y -q -p "$ROOT/opt/postgresql" --relocate-prefix /opt/postgresql -c conda-forge postgresql=17 >/dev/null
rm -rf "$ROOT"/opt/postgresql/{include,share/{doc,man}}
finish postgres-next:17 postgres:15 <<'END'
ENV PATH=/usr/local/bin:/opt/postgresql/bin:/usr/sbin:/usr/bin
END
