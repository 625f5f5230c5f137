import { expect, test } from "bun:test";
import { parse } from "yaml";
import { startControlPlane } from "../../../../sim/scenarios/control_plane.test_support.ts";
import { simulate } from "../../../../sim/simulation.ts";
import { templateKinds, templateOf } from "./templates.ts";

test("the API server accepts every example manifest without edits", async () => {
  await simulate(1, async (sim) => {
    // `core` handles API requests. `complete` runs the simulation until a promise settles.
    const { core, kinds, complete } = await startControlPlane(sim, { onlyApi: true });
    for (const [apiVersion = "", kind = ""] of templateKinds.map((key) => key.split(" "))) {
      const resource = kinds.byKind(apiVersion, kind);
      if (resource === undefined) throw new Error(`${kind} is not served`);
      const { object } = await complete(
        core.call({
          identity: { name: "test", groups: ["system:masters"] },
          verb: "create",
          resource,
          namespace: resource.namespaced ? "default" : undefined,
          query: { dryRun: "All", fieldValidation: "Strict" },
          body: parse(templateOf({ groupVersion: apiVersion, kind, isNamespaced: resource.namespaced }, "default")),
        }),
      );
      expect(object).toMatchObject({ kind, metadata: { name: "example" } });
    }
  });
});
