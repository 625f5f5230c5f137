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

const manifestWithoutName = JSON.stringify({
  apiVersion: "rbac.authorization.k8s.io/v1",
  kind: "RoleBinding",
  metadata: { generateName: "web-" },
  roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "Role", name: "view" },
});
const manifestsWithNumericLabel = input.replace('"app":"web"', '"app":1');

test.each<[string[], string, string?]>([
  [["delete", "deploy", ""], "may not be empty"],
  [["delete", "deploy", "."], "invalid resource name"],
  [["delete", "deploy", ".."], "invalid resource name"],
  [["delete", "deploy", "--all", "-n", ".."], "invalid resource name"],
  [["delete", "deploy", "-l", ""], "no name was specified"],
  [["delete", "deploy", "-A", "-l", " "], "no name was specified"],
  [["delete", "deploy", "--field-selector", ""], "no name was specified"],
  [["scale", "deploy", "--replicas=0", "-l", ""], "no name was specified"],
  [["drain", "-l", ""], "no name was specified"],
  [["drain", "boat", "--pod-selector", "a b"], "valid label selector"],
  [["delete", "-f", ""], "-f requires a file"],
  [["apply", "-f", ""], "-f requires a file"],
  [["delete", "-f", "-"], "may not be empty", manifestWithoutName],
  [["replace", "--force", "-f", "-"], "may not be empty", manifestWithoutName],
  [["auth", "reconcile", "-f", "-"], "may not be empty", manifestWithoutName],
  [["delete", "-f", "-", "-l", "app!=1"], "map of strings", manifestsWithNumericLabel],
  [["replace", "--force", "--subresource=status", "-f", "-"], "--subresource cannot"],
  [["label", "-f", "-", "deploy/web", "tier=a"], "is not KEY=VALUE"],
  [["annotate", "-f", "-", "notes"], "is not KEY=VALUE"],
])("%j fails before it sends a request", async (args, message, manifests = input) => {
  const { code, err, requests } = await wherry(args, { input: manifests });
  expect(err).toContain(message);
  expect(requests).toEqual([]);
  expect(code).not.toBe(0);
});

test.each(["rollout restart", "rollout pause"])("%s accepts an empty selector, as in kubectl", async (command) => {
  const { requests } = await wherry([...command.split(" "), "deploy", "-l", ""], {
    respond: (request) => (request.path.includes("/web") ? respond(request) : { items: [deployment("web")] }),
  });
  expect(requests.filter(({ method }) => method === "PATCH")).toHaveLength(1);
});

test("an empty -n or -l is ignored if the object is named", async () => {
  const { requests } = await wherry(["delete", "deploy", "web", "-n", "", "-l", "", "--wait=false"], { respond });
  expect(requests.map(({ path }) => path)).toEqual([expect.stringContaining("/namespaces/default/deployments/web")]);
});

test.each(["label tier=a", "set image main=nginx:2", "rollout restart"])(
  "%s -f applies -l to the labels of the live objects, not of the manifests",
  async (command) => {
    const { requests } = await wherry([...command.split(" "), "-f", "-", "-l", "app=web"], {
      input,
      respond: ({ path }) => deployment(path.includes("/db") ? "web" : "other"),
    });
    const changed = requests.filter(({ method }) => method !== "GET").map(({ path }) => path);
    expect(changed).toEqual([expect.stringContaining("/deployments/db")]);
  },
);

test("get -f applies -l to the labels of the live objects, not of the manifests", async () => {
  const { out } = await wherry(["get", "-f", "-", "-l", "tier=a", "-o", "name"], {
    input,
    respond: ({ path }) =>
      path.includes("/db")
        ? { ...deployment("db"), metadata: { name: "db", labels: { tier: "a" } } }
        : deployment("web"),
  });
  expect(out).toBe("deployment.apps/db\n");
});

test("get -f -l reports a missing object only if its manifest matches the selector", async () => {
  const codeOf = async (selector: string) => (await wherry(["get", "-f", "-", "-l", selector], { input })).code;
  expect([await codeOf("app=web"), await codeOf("app=cache")]).toEqual([1, 0]);
});

test("get -f -l -o json prints an empty List if nothing matches", async () => {
  const { out } = await wherry(["get", "-f", "-", "-l", "app=cache", "-o", "json"], { input });
  expect(JSON.parse(out)).toMatchObject({ kind: "List", items: [] });
});

test("scale --current-replicas sends the resourceVersion that it read as a precondition", async () => {
  const { requests } = await wherry(["scale", "deploy/web", "--current-replicas=1", "--replicas=2"], {
    respond: () => ({ ...deployment("web"), metadata: { name: "web", resourceVersion: "7" }, spec: { replicas: 1 } }),
  });
  expect(requests.at(-1)?.body).toEqual({ metadata: { resourceVersion: "7" }, spec: { replicas: 2 } });
});

test.each([
  ["delete deploy web --wait=false --volumes", "--volumes has no effect"],
  ["replace -f - --cascade=orphan", "--cascade has no effect"],
  ["set env deploy/web A=1 --resolve", "no effect without --list"],
  ["set env deploy/web A=1 --list", "no variable is changed"],
  ["get -f - -o name --field-selector=metadata.name=web", "--field-selector has no effect"],
  ["set env deploy/web A=1 --keys=a", "no effect without --from"],
])("%s warns about the unused flag", async (command, warning) => {
  const { code, err } = await wherry(command.split(" "), { input, respond });
  expect([code, err]).toEqual([0, expect.stringContaining(warning)]);
});
