# pgvector:17 and pgvector:18 are postgres:17 and postgres:18 with conda-forge's build of the extension.
. "$here/postgres-majors.sh"
for major in 17 18; do
  have "pgvector:$major" && continue
  begin
  micromamba create -y -q -p "$ROOT/opt/postgresql" --relocate-prefix /opt/postgresql -c conda-forge \
    "postgresql=$major" pgvector >/dev/null
  find "$ROOT/opt/postgresql" ! -type d ! -name 'vector*' -delete
  finish "pgvector:$major" "postgres:$major" </dev/null
done
