import { expect, test } from "bun:test";
import { pod, podSpec } from "../../../cluster/inventory/objects.test_support.ts";
import { workloadsOf } from "../../../cluster/inventory/workloads.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { hostReportAnnotations } from "../../../wherry_api/node/host_report.ts";
import { obstacleOn } from "./obstacles.ts";

const annotations = hostReportAnnotations({ ports: ["22/TCP"], networks: [], otherAddresses: ["10.9.0.2"] });
const standby: unknown = {
  metadata: { name: "standby", annotations },
  spec: {},
  status: { addresses: [{ type: "InternalIP", address: "10.0.0.2" }] },
};

test.each([
  [{ hostPort: 8080 }, undefined],
  [{ hostPort: 22 }, "a program there uses the port 22"],
  [{ hostPort: 22, protocol: "UDP" }, undefined],
  [{ hostPort: 8080, hostIP: "127.0.0.1" }, undefined],
  [{ hostPort: 8080, hostIP: "10.9.0.2" }, undefined],
  [{ hostPort: 8080, hostIP: "10.0.0.1" }, "the node lacks the address 10.0.0.1"],
])("checks the host port %j against the standby's host", (port, expected) => {
  const workloads = workloadsOf({ pods: [pod("db", podSpec([], {}, { ports: [{ containerPort: 80, ...port }] }))] });
  expect(obstacleOn({ items: [], workloads }, standby as Observed<Node>, undefined)?.cause.split(": ")[1]).toBe(
    expected,
  );
});
