import { expect, test } from "bun:test";
import { simulate } from "../../sim/simulation.ts";
import { isMarkedUnfinished, unfinishedSetupAnnotation } from "../../wherry_api/deploy/database_setup.ts";
import { composeProjectLabel, composeServiceLabel } from "../../wherry_api/storage/image_volumes.ts";
import type { PodContext } from "../pod/worker_context.ts";
import { DatabaseSetupWatch } from "./database_setup.ts";
import type { ContainerConfig } from "./runtime.ts";

interface Row {
  readonly before?: readonly string[];
  readonly after?: readonly string[];
  /** The pod's socket table during the run. Null if it cannot be read. */
  readonly table?: string | null;
  /** The claim's annotation before the run. */
  readonly mark?: string;
  readonly exit?: object;
  readonly isTerminating?: true;
}

const listening = "   0: 00000000:1538 00000000:0000 0A 00000000:00000000\n";

test.each<[string, Row, boolean]>([
  ["fills its directory and exits", {}, true],
  ["has only lost+found at first", { before: ["lost+found"] }, true],
  ["is killed with its pod", { exit: { exitCode: 137 }, isTerminating: true }, true],
  ["is stopped cleanly", { exit: { exitCode: 0 }, isTerminating: true }, false],
  ["exits with nothing written", { after: [] }, false],
  ["finds data", { before: ["PG_VERSION"] }, false],
  ["has listened", { table: listening }, false],
  ["has sockets that cannot be read", { table: null }, false],
  ["exits long after the last look", { exit: { finishedAtMs: Number.MAX_SAFE_INTEGER } }, false],
  ["is removed behind the node's back", { exit: { lost: true } }, false],
  ["finds marked data", { before: ["PG_VERSION"], mark: "claim-uid" }, true],
  ["finds a copy of marked data", { before: ["PG_VERSION"], mark: "another-uid" }, false],
  ["starts afresh in a marked volume", { table: listening, mark: "claim-uid" }, false],
])("a database that %s (%j) is unfinished: %p", async (_, row, expected) => {
  const { before = [], after = ["PG_VERSION"], table = "", mark, exit, isTerminating = false } = row;
  await simulate(1, async ({ clock }) => {
    let claim: unknown = { metadata: { uid: "claim-uid", annotations: mark && { [unfinishedSetupAnnotation]: mark } } };
    let names: readonly string[] = before;
    let run: object = { state: "running" };
    const podContext = {
      identity: { namespace: "shop" },
      pod: {
        metadata: { labels: { [composeProjectLabel]: "shop", [composeServiceLabel]: "db" } },
        spec: { volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }] },
      },
      terminationSignal: { aborted: isTerminating },
      observation: () => ({ sandboxes: [{ state: "running", pid: 7 }], containers: [{ id: "run", ...run }] }),
      context: {
        clock,
        kernelFiles: { read: () => table ?? undefined },
        files: { list: async (path: string) => (path === "/host/18/docker" ? names : ["other"]) },
        volumeClient: { get: async () => claim, update: async (_kind: unknown, next: unknown) => (claim = next) },
      },
    };
    const watch = new DatabaseSetupWatch(podContext as unknown as PodContext, () => undefined);
    const container = { name: "db", volumeMounts: [{ name: "data", mountPath: "/pg" }] };
    const config = { mounts: [{ containerPath: "/pg", hostPath: "/host" }] } as unknown as ContainerConfig;
    await watch.begin(container, "run", "/pg/18/docker", config);
    await clock.advance(3000);
    [names, run] = [after, { state: "exited", exitCode: 3, finishedAtMs: clock.now(), ...exit }];
    await watch.settle();
    await clock.advance(1000);
    expect(watch.status).toEqual(expected ? { state: "Unfinished", path: "/pg" } : undefined);
    expect(isMarkedUnfinished(claim)).toBe(expected);
  });
});
