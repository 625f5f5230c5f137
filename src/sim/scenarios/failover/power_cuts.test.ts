/** Cuts the power at a step of a conversion. CI runs a few of the cuts. */
import { expect, spyOn, test } from "bun:test";
import type { Client } from "../../../client/client.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { Kind, KubeObject } from "../../../kinds/kind.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { onSite, runsAll, type Site, withVolume } from "./site.test_support.ts";

/** Calls `cut` right after the step. */
type Step = (site: Site, cut: () => void) => void;

/** The `count`th change to an object whose JSON matches. */
const afterWrite =
  <T extends KubeObject>(kind: Kind<T>, pattern: RegExp, count = 1): Step =>
  ({ api, sim }, cut) => {
    const watch = async (client: Client) => {
      const { resourceVersion } = await client.list(kind);
      let left = count;
      for await (const event of client.watch(kind, { resourceVersion }, sim.signal))
        if (pattern.test(JSON.stringify(event)) && --left === 0) return cut();
    };
    void watch(api.client);
  };

const afterPoolCall =
  (method: "stage" | "commitStage" | "writeEpoch"): Step =>
  ({ nodes: [, { pool }] }, cut) => {
    const original = pool[method].bind(pool) as (...args: unknown[]) => Promise<never>;
    const spy = spyOn(pool, method).mockImplementation(async (...args: unknown[]) => {
      const result = await original(...args);
      spy.mockRestore();
      cut();
      return result;
    });
  };

const steps = {
  "the request": afterWrite(configMapKind, /wherry-conversion/),
  "the start of the copy": afterPoolCall("stage"),
  "the first pass": afterWrite(configMapKind, /stopping the services/),
  "the first hold": afterWrite(persistentVolumeKind, /wherry.io\/hold/),
  "the stop of a pod": afterWrite(podKind, /^\{"type":"DELETED"/),
  "the second pass": afterPoolCall("commitStage"),
  "the epoch marker": afterPoolCall("writeEpoch"),
  "the switch of one volume": afterWrite(persistentVolumeKind, /"csi"/),
  "the first release": afterWrite(persistentVolumeKind, /^(?!.*wherry.io\/hold).*"csi"/),
  "the class of one claim": afterWrite(persistentVolumeClaimKind, /"storageClassName":"replicated-failover"/),
  "the restart": afterWrite(configMapKind, /converted/),
  "the trashing of one directory": afterWrite(configMapKind, /converted/, 2),
};
/** The data is on n2, and n1 leads. */
const victims = { "the data's server": [1], "the leader": [0], "all servers": [0, 1, 2] };

type Cut = readonly [keyof typeof victims, keyof typeof steps];
const keysOf = <T extends object>(object: T) => Object.keys(object) as (keyof T)[];
const cuts: readonly Cut[] = runsAll
  ? keysOf(victims).flatMap((victim) => keysOf(steps).map((step): Cut => [victim, step]))
  : [
      ["the data's server", "the second pass"],
      ["all servers", "the switch of one volume"],
    ];

test.each(cuts)(
  "a power cut of %s after %s leaves all data and one writer",
  (victim, step) =>
    onSite(async (site) => {
      const [, holder] = site.nodes;
      await site.writeCompose(
        { web: withVolume("files", { depends_on: ["db"] }), db: withVolume("data") },
        { files: {}, data: {} },
      );
      await site.only(holder, () => site.mustRun("deploy"));
      const oldDirectories = site.running().map(({ directory = "" }) => directory);
      let isCut = false;
      steps[step](site, () => {
        for (const at of victims[victim]) site.powerOff(site.nodes[at] ?? holder);
        isCut = true;
      });
      const deploy = site.run("deploy --failover");
      await site.until("the cut", () => isCut);
      await site.sleep(12_000);
      await site.powerOn();
      // The app comes back without a command.
      await site.untilWriting("web", "db");
      await deploy;

      await site.mustRun("deploy --failover");
      await site.untilWriting("web", "db");
      await site.until("failover", () => site.isArmed());
      await site.until("the trash", () => !oldDirectories.some((path) => holder.files.directories.has(path)));
      expect((await site.mustRun("get pvc -n shop")).match(/replicated-failover/g)).toHaveLength(2);
    }),
  simulationTimeoutMs,
);
