/** The Job that copies a PostgreSQL's data into its next major version, and then serves it. See DESIGN.md. Pure. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { helperLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { composeSettingsAnnotation, composeSettingsOf } from "../../../wherry_api/deploy/compose_settings.ts";
import { pauseAnnotation } from "../../../wherry_api/deploy/databases.ts";
import { exactImageOf, templateOf } from "../../../wherry_api/deploy/exact_images.ts";
import { timescale } from "../../../wherry_api/deploy/extensions.ts";
import { hasMemorySetting, memorySettingAnnotation } from "../../../wherry_api/deploy/memory_setting.ts";
import { serverCommandOf } from "../../../wherry_api/deploy/service_description.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { escapeVariableReferences } from "../../compose/service/environment.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { podTemplateOf } from "../../model/objects/usage.ts";
import { type Container, containersOf } from "../../model/objects/workloads.ts";
import { volumePathOf } from "../../model/record/database_container.ts";
import type { Upgrade } from "../../plan/facts/plan.ts";
import { withBacking } from "../../plan/volumes/pod_mounts.ts";

export const sharedPath = "/wherry-upgrade";
const initScriptsPath = "/docker-entrypoint-initdb.d";
export const oldContainerName = "previous-version";
/** Starts a line of the script's log that names a setting which the new version lacks. */
export const droppedSettingMark = "wherry-dropped-setting=";

/** Serves the old data on a socket that only the pod can reach. The arguments are the server's command. */
export const oldScript = String.raw`set -e
[ -s "$PGDATA/PG_VERSION" ] || { echo "error: $PGDATA has no database" >&2; exit 1; }
mkdir ${sharedPath}/files
for file in pg_hba.conf pg_ident.conf server.crt server.key; do
  [ ! -e "$PGDATA/$file" ] || cp -p "$PGDATA/$file" ${sharedPath}/files/
done
LC_ALL=C pg_controldata >${sharedPath}/old_control || true
echo 'local all all trust' >${sharedPath}/old_hba
exec docker-entrypoint.sh "$@" -c listen_addresses= -c port=5998 -c unix_socket_directories=${sharedPath} \
  -c hba_file=${sharedPath}/old_hba
`;

/**
 * An argument of the Job's new servers. PostgreSQL records its last command in postmaster.opts, so only a copy that the
 * service has never opened has it there.
 */
const copyMark = "wherry.upgrade_copy=on";

/**
 * The arguments are where the data must go, the name of that storage, and the server's command. The load has a port of
 * its own, because the entrypoint briefly runs another server while it initializes the directory.
 */
export const newScript = String.raw`set -eo pipefail
trap 'exit 1' INT TERM
fail() { echo "error: $*" >&2; exit 1; }
[[ $PGDATA == "$1" || $PGDATA == "$1/" ]] || fail "the image keeps its data in $PGDATA, and not in $1. Set PGDATA for the service"
storage=$2
shift 2
set -- "$@" -c ${copyMark}
! grep -qsF ${copyMark} "$PGDATA/postmaster.opts" || find "$PGDATA" -mindepth 1 -delete
[ -z "$(ls -A "$PGDATA" 2>/dev/null)" ] || fail "$PGDATA has data already. Move that out of $storage, or mount empty storage"
until [ -e ${sharedPath}/old_hba ]; do sleep 0.1; done
# The old min_wal_size is copied below, and may be too small for larger segments.
if [ -z "$POSTGRES_INITDB_ARGS_FILE" ] && grep -q '^Bytes per WAL segment: *1048576$' ${sharedPath}/old_control; then
  export POSTGRES_INITDB_ARGS="--wal-segsize=1 $POSTGRES_INITDB_ARGS"
fi
echo 'local all all trust' >${sharedPath}/new_hba
docker-entrypoint.sh "$@" -c listen_addresses= -c port=5999 -c hba_file=${sharedPath}/new_hba \
  -c fsync=off -c full_page_writes=off -c archive_mode=off -c autovacuum=off -c log_min_messages=fatal &
server=$!

copy() {
  unset PGHOST PGHOSTADDR PGDATABASE
  PGUSER=$POSTGRES_USER
  [ -z "$POSTGRES_USER_FILE" ] || PGUSER=$(<"$POSTGRES_USER_FILE")
  [ -n "$PGUSER" ] || PGUSER=postgres
  export PGUSER PGOPTIONS='-c statement_timeout=0 -c default_transaction_read_only=off'
  old() { psql -XAtq -v ON_ERROR_STOP=1 -h ${sharedPath} -p 5998 -d template1 "$@"; }
  new() { psql -XAtq -v ON_ERROR_STOP=1 -p 5999 -d postgres "$@"; }
  until pg_isready -q -d postgres -p 5999 && pg_isready -q -d template1 -h ${sharedPath} -p 5998; do
    [ -d /proc/$server ] || fail "the new version has not started"
    sleep 0.2
  done
  skipped=$(old -c "SELECT 'the database ' || datname || ', which accepts no connections' FROM pg_database
    WHERE NOT datallowconn AND datname <> 'template0' UNION SELECT 'the prepared transaction ' || gid FROM pg_prepared_xacts")
  [ -z "$skipped" ] || fail "a dump would lack $skipped"
  old -c 'SELECT datname FROM pg_database WHERE datallowconn' | while IFS= read -r name; do
    found=$(PGDATABASE=$name psql -XAtq -h ${sharedPath} -p 5998 -c "SELECT 1 FROM pg_extension WHERE extname = '${timescale}'")
    [ -z "$found" ] || fail "the database $name has TimescaleDB, which only an upgrade by hand can copy"
  done
  role=$(new -c 'SELECT quote_ident(current_user)')
  # Without --clean, the databases postgres and template1 would lose their owners, grants and settings.
  pg_dumpall -h ${sharedPath} -p 5998 -l template1 --clean --if-exists | {
    while IFS= read -r line && [ "$line" != "CREATE ROLE $role;" ]; do
      [ "$line" = "DROP ROLE IF EXISTS $role;" ] || printf '%s\n' "$line"
    done
    # PostgreSQL 17.12 gives columns an option that other versions reject. Rows pass unchanged.
    LC_ALL=C sed -E -e '/^COPY .* FROM stdin;$/,/^\\\.$/b' -e '/^ALTER .* SET \(.*pg_attver=.*\);$/!b' \
      -e '/\(pg_attver=[^,]*$/d' -e 's/, pg_attver=[^,)]*|pg_attver=[^,)]*, //'
  } | new -o /dev/null
  vacuumdb -q -p 5999 --all --analyze-only
  known=$(new -c 'SELECT lower(name) FROM pg_settings')
  old -F ' ' -c "SELECT CASE WHEN sourcefile LIKE '%.auto.conf' THEN 'postgresql.auto.conf' ELSE 'postgresql.conf' END,
    lower(name), ltrim(quote_literal(setting), 'E') FROM pg_file_settings
    WHERE name <> 'data_directory' AND strpos(sourcefile, current_setting('data_directory')) = 1 ORDER BY seqno" |
    while read -r file name value; do
      if [[ $name == *.* ]] || grep -qxF "$name" <<<"$known"; then echo "$name = $value" >>"$PGDATA/$file"
      else echo "${droppedSettingMark}$name" >&2; fi
    done
  cp -p ${sharedPath}/files/* "$PGDATA"
  # The server signals itself, because the service may lack CAP_KILL. That can end this connection.
  new -c "COPY (SELECT WHERE false) TO PROGRAM 'kill -INT $server'" 2>/dev/null || true
}
# A trap does not interrupt a command in the foreground.
copy &
wait $!
wait $server
sync -f "$PGDATA"
touch ${sharedPath}/loaded
exec docker-entrypoint.sh "$@"
`;

export const isServingScript = `test -e ${sharedPath}/loaded && grep -qs '^ready' "$PGDATA/postmaster.pid"`;

/** The pod has the service's labels, so that its Services and policies apply. The Job is no part of the project. */
export function upgradeJob(name: string, next: Manifest, live: AnyObject, upgrade: Upgrade): Manifest {
  const { service, from, to, directory, oldPath, oldClaim } = upgrade;
  // Only a node knows the claim of an image's VOLUME.
  const { object: old } =
    oldClaim === undefined
      ? { object: live }
      : withBacking({ ...next, object: live }, service, oldPath, { type: "claim", name: oldClaim });
  const [oldContainer, newContainer] = [old, next.object].flatMap(containersOf);
  const [oldSpec, newSpec] = [old, next.object].map((one) => podTemplateOf(one)?.spec);
  if (oldContainer === undefined || newContainer === undefined) throw new Error(`${service} has no container`);
  const volumes = [...(newSpec?.volumes ?? [])];
  const oldMounts = (oldContainer.volumeMounts ?? []).map((mount) => {
    const volume = { ...oldSpec?.volumes?.find((one) => one.name === mount.name), name: `old-${mount.name}` };
    const isSameClaim = ({ persistentVolumeClaim: claim }: (typeof volumes)[number]) =>
      claim !== undefined && equalJson(claim, volume.persistentVolumeClaim);
    const known = volumes.find((one) => one.name === volume.name || isSameClaim(one));
    if (known === undefined) volumes.push(volume);
    return { ...mount, name: known?.name ?? volume.name };
  });
  const scratch = (volume: string, mountPath: string) => {
    if (!volumes.some((one) => one.name === volume)) volumes.push({ name: volume, emptyDir: {} });
    return { name: volume, mountPath };
  };
  const running = (container: Container, major: number, script: string, ...args: string[]) => {
    const { ports, startupProbe, readinessProbe, livenessProbe, volumeMounts = [], ...rest } = container;
    const mounts = volumeMounts.filter(({ mountPath }) => !isWithin(mountPath, initScriptsPath));
    // The node would create a claim for an image's VOLUME that has no mount.
    const hasVolume = mounts.some(({ mountPath }) => mountPath.replace(/\/$/, "") === volumePathOf(major));
    return {
      ...rest,
      command: ["bash", "-c", escapeVariableReferences(script), "upgrade", ...args],
      args: serverCommandOf(container, upgrade.descriptions[major === to ? 1 : 0]),
      volumeMounts: [
        ...mounts,
        ...(hasVolume ? [] : [scratch(`image-volume-${major}`, volumePathOf(major))]),
        scratch("upgrade", sharedPath),
        scratch("no-init-scripts", initScriptsPath),
      ],
    };
  };
  // A moved tag names both versions, and a pod has one exact image for each name.
  const oldImage = oldContainer.image === newContainer.image ? `postgres:${oldContainerName}` : oldContainer.image;
  const exact = exactImageOf(live, oldContainer.image);
  const containers = [
    {
      ...running(newContainer, to, newScript, directory, escapeVariableReferences(upgrade.storage)),
      ports: newContainer.ports?.map(({ hostPort, hostIP, ...port }) => port),
      readinessProbe: { exec: { command: ["bash", "-c", isServingScript] }, periodSeconds: 1, timeoutSeconds: 5 },
    },
    {
      ...running({ ...oldContainer, volumeMounts: oldMounts }, from, oldScript),
      name: oldContainerName,
      image: oldImage,
      imagePullPolicy: "IfNotPresent",
    },
  ];
  const settingsOf = (workload: AnyObject) => composeSettingsOf(Object(templateOf(workload)));
  const containerSettings = (workload: AnyObject) => {
    const { imageHealthCheck, staysExited, ...rest } = settingsOf(workload)?.containers[service] ?? {};
    return rest;
  };
  const settings = {
    ...settingsOf(next.object),
    containers: { [service]: containerSettings(next.object), [oldContainerName]: containerSettings(live) },
  };
  const maySwap = (workload: AnyObject) => hasMemorySetting(Object(templateOf(workload)), service);
  const swapping = [maySwap(next.object) ? service : [], maySwap(live) ? oldContainerName : []].flat().join();
  const template = {
    metadata: {
      labels: { ...podTemplateOf(next.object)?.labels, [helperLabel]: "true" },
      annotations: {
        [composeSettingsAnnotation]: JSON.stringify(settings),
        [pauseAnnotation]: name,
        ...(swapping && { [memorySettingAnnotation]: swapping }),
      },
    },
    spec: {
      ...newSpec,
      nodeSelector: { ...oldSpec?.nodeSelector, ...newSpec?.nodeSelector },
      restartPolicy: "Never",
      containers,
      volumes,
    },
  };
  const metadata = { name, namespace: next.namespace, labels: { "app.kubernetes.io/component": "database-upgrade" } };
  const object = { apiVersion: "batch/v1", kind: "Job", metadata, spec: { suspend: true, backoffLimit: 0, template } };
  const exactImages = [...(next.exactImages ?? []), ...(exact && oldImage ? [{ ...exact, image: oldImage }] : [])];
  return {
    source: next.source,
    kind: jobKind,
    namespace: next.namespace,
    name,
    object,
    originalObject: object,
    exactImages,
  };
}
