import { expect, test } from "bun:test";
import { type Responder, wherry } from "../cluster.test_support.ts";

const deployment = (name: string) => ({
  apiVersion: "apps/v1",
  kind: "Deployment",
  metadata: { name, labels: { app: name } },
  spec: { template: { spec: { containers: [{ name: "main", image: "nginx:1" }] } } },
});
const input = JSON.stringify({ apiVersion: "v1", kind: "List", items: [deployment("web"), deployment("db")] });
const respond: Responder = ({ path }) => deployment(path.includes("/db") ? "db" : "web");

test.each(["delete --wait=false", "label tier=a", "annotate note=a", "scale --replicas=2", "rollout restart"])(
  "%s -f changes only the objects that match -l",
  async (command) => {
    const { requests } = await wherry([...command.split(" "), "-f", "-", "-l", "app=web"], { input, respond });
    const changed = requests.filter(({ method }) => method !== "GET").map(({ path }) => path);
    expect(changed).toEqual([expect.stringContaining("/deployments/web")]);
  },
);

test.each([
  ["-l matches nothing", "--selector=app=cache", 0],
  ["--field-selector is given", "--field-selector=metadata.name=web", 2],
])("delete -f changes nothing if %s", async (_, flag, expectedCode) => {
  const { code, requests } = await wherry(["delete", "-f", "-", flag], { input });
  expect(requests.filter(({ method }) => method !== "GET")).toEqual([]);
  expect(code).toBe(expectedCode);
});
