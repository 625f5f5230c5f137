/** Polls this server's manifests directory, and publishes the outcome. See DESIGN.md. */
import { sleep, sleepUntilNextTick } from "../../env/clock.ts";
import { DiskError } from "../../env/disk.ts";
import { describeError } from "../../env/log.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import {
  type ManifestOutcome,
  manifestsDirectoryOf,
  manifestsReportKey,
  manifestsReportLabel,
  manifestsReportNamespace,
} from "../../wherry_api/cluster/manifests_report.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { IdentityClientFactory } from "../api/identity_client.ts";
import { componentIdentity } from "../api/in_process_transport.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { ServerEnv } from "../server_env.ts";
import type { ManifestsSync } from "./sync.ts";

const pollMs = 5000;
const settleMs = 500;

export function startManifests(
  { admin, ca }: ApiServer,
  clientAs: IdentityClientFactory,
  { dataDir, nodeName }: Config,
  { commandRunner, readDeployInput, clock, disk, log: serverLog }: ServerEnv,
  lifecycle: Lifecycle,
  /** Until a restore has finished, its objects and volumes must not be changed. */
  restoreFinished: Promise<void>,
): void {
  if (commandRunner === undefined) return;
  const signal = lifecycle.stopSignal;
  const log = serverLog.with({ area: "manifests" });
  const directory = manifestsDirectoryOf(dataDir);
  const openSync = async () => {
    const api = clientAs(componentIdentity("system:wherry", "system:masters"), {
      userAgent: "wherry-manifests",
      signal,
    });
    const options = { api, clock, disk, log, commandRunner, directory, read: readDeployInput };
    return new (await import("./sync.ts")).ManifestsSync({ ...options, digestKey: ca.privateKeyPem.trim() });
  };
  const hasEntries = () =>
    disk.list(directory).then(
      (names) => names.length > 0,
      (error: unknown) => (error instanceof DiskError && error.code === "ENOENT" ? false : Promise.reject(error)),
    );

  let published: string | undefined;
  const publish = async (manifests: readonly ManifestOutcome[]) => {
    const text = JSON.stringify({ server: nodeName, directory, manifests });
    if (text === published) return;
    const ref = { namespace: manifestsReportNamespace, name: `wherry-manifests-${nodeName}` };
    const metadata = { ...ref, labels: { [manifestsReportLabel]: "true" } };
    const report = { metadata, data: { [manifestsReportKey]: text } };
    const existing = await admin
      .get(configMapKind, ref)
      .catch((error: unknown) => (isNotFound(error) ? undefined : Promise.reject(error)));
    if (manifests.length === 0) {
      if (existing !== undefined) await admin.delete(configMapKind, ref);
    } else if (existing === undefined) await admin.create(configMapKind, report);
    else await admin.update(configMapKind, report);
    published = text;
  };

  const run = async () => {
    // A server with a full disk must still start.
    await disk.makeDirectory(directory).catch(() => undefined);
    await restoreFinished;
    let sync: ManifestsSync | undefined;
    const syncOnce = async () => {
      if (sync === undefined && (await hasEntries())) sync = await openSync();
      return (await sync?.run()) ?? { outcomes: [], isSettled: true };
    };
    while (!signal.aborted) {
      const { outcomes, isSettled } = await syncOnce().catch((error: unknown) => ({
        outcomes: [{ path: "", digest: "", error: describeError(error) }],
        isSettled: true,
      }));
      if (signal.aborted) return;
      await publish(outcomes).catch((error: unknown) =>
        log.debug("cannot publish the report; retrying", { error: describeError(error) }),
      );
      await (isSettled ? sleepUntilNextTick(clock, pollMs, signal) : sleep(clock, settleMs, signal));
    }
  };
  lifecycle.trackTask("manifests directory", run());
}
