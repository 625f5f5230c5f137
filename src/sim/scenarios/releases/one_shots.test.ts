/** Tests which deploys run an unchanged one-shot service again. */
import { expect } from "bun:test";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const files = (web: object = {}) =>
  composeFile(
    service("migrate", { command: "sim exit 0" }),
    service("seed", { restart: undefined, command: "sim exit 0" }),
    service("web", { depends_on: { migrate: { condition: "service_completed_successfully" } }, ...web }),
  );

/** Returns a function that lists the services that have got a new pod since its last call. */
function trackStarts(shop: Shop): () => Promise<string[]> {
  let known: string[] = [];
  return async () => {
    await shop.cluster.sleep(5000);
    const before = known;
    known = (await shop.mustRun("get pods -n shop -o name")).trim().split("\n");
    return known.filter((pod) => !before.includes(pod)).map((pod) => pod.replace(/^pod\/|-.*/g, ""));
  };
}

scenario(
  "the command line and the console run exited services again, which is no new release",
  async (shop, cluster) => {
    const newStarts = trackStarts(shop);
    await cluster.writeProjectFiles(projectDir, files());
    await shop.mustRun("deploy");
    expect(await newStarts()).toEqual(["migrate", "seed", "web"]);
    for (const command of ["deploy", "compose up -d", "compose up -d --no-recreate", "apply -f compose.yaml"]) {
      await shop.mustRun(command);
      expect([command, await newStarts()]).toEqual([command, ["migrate", "seed"]]);
    }
    expect(await shop.releaseOutcomes()).toEqual(["1 deployed"]);
    await shop.deploy(files());
    expect(await newStarts()).toEqual(["migrate", "seed"]);
  },
);

scenario(
  "a commit runs one-shot services again, which does not prevent its rollback; a poll does not",
  async (shop, cluster) => {
    const newStarts = trackStarts(shop);
    await shop.mustRun(`source add ${await cluster.push("shop", files())}`);
    await newStarts();
    await cluster.sleep(70_000);
    expect(await newStarts()).toEqual([]);
    await cluster.push("shop", files({ command: "sim exit 1" }));
    await shop.mustRun("source sync shop --timeout 0");
    expect(await newStarts()).toEqual(expect.arrayContaining(["migrate", "seed"]));
    await cluster.sleep(58_000);
    expect(await shop.mustRun("source show shop")).toContain("rolled back to release 1");
    expect(await newStarts()).not.toContain("migrate");
  },
);
