import { expect, test } from "bun:test";
import type { Node } from "../../../kinds/core/node.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { exemptAnnotation } from "../../../wherry_api/node/memory_ceiling.ts";
import type { ClusterApp } from "../apps.ts";
import { ceilingFindings } from "./ceiling_findings.ts";

function service(name: string, limits = {}): ClusterApp {
  const metadata = { namespace: "shop", name, labels: { [composeProjectLabel]: "shop" } };
  const pods = [{ metadata, spec: { containers: [{ name, resources: { limits } }] } }];
  return { ...metadata, metadata, pods } as unknown as ClusterApp;
}

test("only an exempt service that exists, and has no limit, is reported", () => {
  const annotations = { [exemptAnnotation]: "shop/search,shop/removed,shop/limited,other/web" };
  const nodes = [{ metadata: { name: "n1", annotations } }] as unknown as Observed<Node>[];
  const findings = ceilingFindings(nodes, [service("web"), service("search"), service("limited", { memory: "9Gi" })]);
  expect(findings.map(({ about, command }) => [about, command])).toEqual([
    ["shop/search", "wherry deploy --memory search=SIZE"],
  ]);
});
