import { describe, expect, test } from "bun:test";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const columns = [
  { name: "Name", type: "string", format: "name", priority: 0 },
  { name: "Ready", type: "string", priority: 0 },
  { name: "Status", type: "string", priority: 0 },
  { name: "Restarts", type: "string", priority: 0 },
  { name: "Age", type: "string", priority: 0 },
  { name: "IP", type: "string", priority: 1 },
];
const row = (name: string, status: string, namespace = "default") => ({
  cells: [name, status === "Running" ? "1/1" : "0/1", status, "0", "5m", "10.42.0.2"],
  object: { kind: "PartialObjectMetadata", metadata: { name, namespace, labels: { app: name } } },
});
const table = (...rows: object[]) => ({
  kind: "Table",
  apiVersion: "meta.k8s.io/v1",
  metadata: { resourceVersion: "7" },
  columnDefinitions: columns,
  rows,
});
const respondWithPods: Responder = ({ path }) =>
  path.startsWith("/api/v1/namespaces/default/pods?")
    ? table(row("web", "Running"), row("a-longer-name", "Pending"))
    : undefined;

describe("get", () => {
  test("requests a Table and prints it as kubectl does", async () => {
    const { code, out, requests } = await wherry(["get", "pods"], { respond: respondWithPods });
    expect(out).toBe(
      [
        "NAME            READY   STATUS    RESTARTS   AGE",
        "web             1/1     Running   0          5m",
        "a-longer-name   0/1     Pending   0          5m",
        "",
      ].join("\n"),
    );
    expect(code).toBe(0);
    expect(requests[0]?.headers.get("accept")).toStartWith("application/json;as=Table;v=v1;g=meta.k8s.io,");
  });

  test("-o wide, --show-labels and -L add columns, and --no-headers omits the header", async () => {
    expect((await wherry(["get", "po", "-o", "wide"], { respond: respondWithPods })).out).toContain("AGE   IP\nweb ");
    expect((await wherry(["get", "po", "--show-labels"], { respond: respondWithPods })).out).toContain(
      "5m    app=web\n",
    );
    expect((await wherry(["get", "po", "-L", "app"], { respond: respondWithPods })).out).toContain("AGE   APP\n");
    expect((await wherry(["get", "po", "--no-headers"], { respond: respondWithPods })).out).toStartWith("web ");
  });

  test("-A adds the namespace", async () => {
    const respond: Responder = ({ path }) =>
      path.startsWith("/api/v1/pods?") ? table(row("web", "Running", "harbour")) : undefined;
    expect((await wherry(["get", "pods", "-A"], { respond })).out).toBe(
      "NAMESPACE   NAME   READY   STATUS    RESTARTS   AGE\nharbour     web    1/1     Running   0          5m\n",
    );
  });

  test("prints one table per type, and prefixes each name with its type", async () => {
    const respond: Responder = ({ path }) => table(row(path.includes("pods") ? "one" : "two", "Running"));
    expect((await wherry(["get", "pods,deployments"], { respond })).out).toBe(
      [
        "NAME      READY   STATUS    RESTARTS   AGE",
        "pod/one   1/1     Running   0          5m",
        "",
        "NAME                  READY   STATUS    RESTARTS   AGE",
        "deployment.apps/two   1/1     Running   0          5m",
        "",
      ].join("\n"),
    );
  });

  test("an empty result is reported on standard error, with exit code 0", async () => {
    const respond = () => table();
    expect(await wherry(["get", "pods"], { respond })).toMatchObject({
      code: 0,
      out: "",
      err: "No resources found in default namespace.\n",
    });
    expect((await wherry(["get", "pods", "-A"], { respond })).err).toBe("No resources found\n");
    expect((await wherry(["get", "nodes"], { respond })).err).toBe("No resources found\n");
  });

  test("if one object is missing, prints the others and then fails", async () => {
    const respond: Responder = ({ path }) => (path.endsWith("/pods/web") ? table(row("web", "Running")) : undefined);
    expect(await wherry(["get", "pod", "missing"], { respond })).toMatchObject({
      code: 1,
      out: "",
      err: 'Error from server (NotFound): pods "missing" not found\n',
    });
    const both = await wherry(["get", "pod", "web", "missing"], { respond });
    expect(both.code).toBe(1);
    expect(both.out).toContain("web    1/1");
    expect(await wherry(["get", "pod", "missing", "--ignore-not-found"], { respond })).toMatchObject({
      code: 0,
      err: "",
    });
  });

  test("follows continue tokens to the last page", async () => {
    const respond: Responder = ({ path }) =>
      path.includes("continue=more")
        ? table(row("second", "Running"))
        : { ...table(row("first", "Running")), metadata: { continue: "more" } };
    const { out } = await wherry(["get", "pods"], { respond });
    expect(out.split("\n").map((line) => line.split(" ")[0])).toEqual(["NAME", "first", "second", ""]);
  });

  test("control characters in a cell cannot move the cursor", async () => {
    const evil = { cells: ["web\u001b[2J", "1/1\nfake   row", "Running", "0", "5m", ""], object: {} };
    const { out } = await wherry(["get", "pods"], { respond: () => table(evil) });
    expect(out.split("\n")[1]).toBe("web[2J   1/1...   Running   0          5m");
  });

  const pod = { apiVersion: "v1", kind: "Pod", metadata: { name: "web", managedFields: [{}] }, spec: { text: "a<b" } };

  test("prints one object with -o json, yaml, name, jsonpath, custom-columns and --template", async () => {
    const get = async (...flags: string[]) =>
      (await wherry(["get", "pod", "web", ...flags], { respond: () => pod })).out;
    expect(await get("-o", "json")).toBe(
      '{\n    "apiVersion": "v1",\n    "kind": "Pod",\n    "metadata": {\n        "name": "web"\n    },\n    "spec": {\n        "text": "a\\u003cb"\n    }\n}\n',
    );
    expect(await get("-o", "yaml")).toBe("apiVersion: v1\nkind: Pod\nmetadata:\n  name: web\nspec:\n  text: a<b\n");
    expect(await get("-oname")).toBe("pod/web\n");
    expect(await get("-o=jsonpath={.metadata.name}")).toBe("web");
    expect(await get("-o", "custom-columns=NAME:.metadata.name,NONE:.spec.none")).toBe("NAME   NONE\nweb    <none>\n");
    expect(await get("--template={{.metadata.name}}")).toBe("web");
    expect(await get("-o", "json", "--show-managed-fields")).toContain("managedFields");
  });

  test("supports custom columns, template files and jsonpath-as-json", async () => {
    const files = {
      "/home/me/cols": "NAME            TEXT\nmetadata.name   spec.text\n",
      "/home/me/t": "{{.kind}} {{len .spec}}\n",
    };
    const get = async (...flags: string[]) => wherry(["get", "pod", "web", ...flags], { respond: () => pod, files });
    expect((await get("-o", "custom-columns=N:.metadata.name", "--no-headers")).out).toBe("web\n");
    expect((await get("-o", "custom-columns-file=cols")).out).toBe("NAME   TEXT\nweb    a<b\n");
    expect((await get("-o", "go-template-file=t")).out).toBe("Pod 1\n");
    expect((await get("-o", "jsonpath-as-json={.metadata.name}{.spec}")).out).toBe(
      '[\n    "web",\n    {\n        "text": "a\\u003cb"\n    }\n]\n',
    );
    expect(await get("-o", "go-template-file=none")).toMatchObject({
      code: 1,
      err: "error: error reading /home/me/none: no such file or directory\n",
    });
  });

  test("--raw sends the query string and prints the raw response", async () => {
    const respond: Responder = ({ path }) => (path === "/readyz?verbose=" ? new Response("[+]ping ok\n") : undefined);
    expect(await wherry(["get", "--raw", "/readyz?verbose"], { respond })).toMatchObject({
      code: 0,
      out: "[+]ping ok\n",
    });
    expect((await wherry(["get", "--raw", "readyz"], { respond })).code).toBe(2);
  });

  test("-o json wraps a list result in a List, even if it has one item", async () => {
    const { out } = await wherry(["get", "pods", "-o", "json"], {
      respond: () => ({ items: [{ metadata: { name: "web" } }] }),
    });
    expect(JSON.parse(out)).toEqual({
      apiVersion: "v1",
      kind: "List",
      metadata: { resourceVersion: "" },
      items: [{ apiVersion: "v1", kind: "Pod", metadata: { name: "web" } }],
    });
  });

  test("an unknown output format is rejected with a suggestion", async () => {
    expect(await wherry(["get", "pods", "-o", "yml"])).toMatchObject({ code: 2 });
    expect((await wherry(["get", "pods", "-o", "yml"])).err).toContain('did you mean "yaml"');
  });

  test("-w prints each change, aligned with the initial table", async () => {
    const event = (type: string, status: string) => `${JSON.stringify({ type, object: table(row("web", status)) })}\n`;
    const respond: Responder = ({ path }) =>
      path.includes("watch=true")
        ? new Response(event("MODIFIED", "Error") + event("DELETED", "Error"))
        : table(row("web", "Running"));
    const { out, requests } = await wherry(["get", "pods", "-w"], { respond });
    expect(out).toBe(
      [
        "NAME   READY   STATUS    RESTARTS   AGE",
        "web    1/1     Running   0          5m",
        "web    0/1     Error     0          5m",
        "web    0/1     Error     0          5m",
        "",
      ].join("\n"),
    );
    expect(requests[1]?.path).toBe("/api/v1/namespaces/default/pods?resourceVersion=7&watch=true");
  });

  test("-w prints every existing and changed object in each output format", async () => {
    const pod = (name: string) => ({ apiVersion: "v1", kind: "Pod", metadata: { name } });
    const respond: Responder = ({ path, headers }) => {
      const isTable = headers.get("accept")?.includes("as=Table");
      const changed = isTable ? table(row("c", "Running")) : pod("c");
      if (path.includes("watch=true")) return new Response(`${JSON.stringify({ type: "ADDED", object: changed })}\n`);
      if (isTable) return table(row("a", "Running"), row("b", "Running"));
      return { apiVersion: "v1", kind: "PodList", metadata: {}, items: [pod("a"), pod("b")] };
    };
    const watch = async (...flags: string[]) => (await wherry(["get", "pods", "-w", ...flags], { respond })).out;
    expect(await watch("-o", "name")).toBe("pod/a\npod/b\npod/c\n");
    expect(await watch("-o", "jsonpath={.metadata.name}")).toBe("abc");
    expect(await watch("-o", "custom-columns=NAME:.metadata.name")).toBe("NAME\na\nb\nc\n");
    expect((await watch("-o", "json")).match(/(?<="name": ")\w/g)).toEqual(["a", "b", "c"]);
    expect(Bun.YAML.parse(await watch("-o", "yaml"))).toEqual([pod("a"), pod("b"), pod("c")]);
    expect(await watch("--show-kind", "-L", "app")).toMatch(/APP\npod\/a .* a\npod\/b .* b\npod\/c .* c\n$/);
  });

  test("-l filters the objects given with -f", async () => {
    const pod = (name: string) => ({ apiVersion: "v1", kind: "Pod", metadata: { name, labels: { app: name } } });
    const input = JSON.stringify({ apiVersion: "v1", kind: "List", items: [pod("a"), pod("b")] });
    const respond: Responder = ({ path }) => pod(path.slice(-1));
    expect((await wherry(["get", "-f", "-", "-l", "app=b", "-o", "name"], { input, respond })).out).toBe("pod/b\n");
  });

  test("uses colours only on a terminal", async () => {
    expect((await wherry(["get", "pods"], { respond: respondWithPods, terminal: true })).out).toContain(
      "\u001b[32mRunning\u001b[0m",
    );
    expect((await wherry(["get", "pods"], { respond: respondWithPods })).out).not.toContain("\u001b");
  });

  test("--subresource works for a named object, and is rejected for a list", async () => {
    const respond: Responder = ({ path }) =>
      path.startsWith("/apis/apps/v1/namespaces/default/deployments/web/scale")
        ? { apiVersion: "autoscaling/v1", kind: "Scale", spec: { replicas: 3 } }
        : undefined;
    const scale = ["--subresource=scale", "-o", "jsonpath={.spec.replicas}"];
    expect((await wherry(["get", "deployment/web", ...scale], { respond })).out).toBe("3");
    expect((await wherry(["get", "deployments", ...scale], { respond })).code).toBe(2);
  });

  test("--no-headers omits the blank line between tables", async () => {
    const table = (name: string) => ({
      kind: "Table",
      columnDefinitions: [{ name: "Name" }],
      rows: [{ cells: [name] }],
    });
    const respond: Responder = ({ path }) => table(path.includes("pods") ? "web" : "db");
    const { out } = await wherry(["get", "pods,services", "--no-headers"], { respond });
    expect(out).toBe("pod/web\nservice/db\n");
  });
});

test.each([
  ["name", "pod/nine\npod/ten\n"],
  ["jsonpath={.items[*].metadata.name}", "nine ten"],
])("get --sort-by compares numbers numerically with -o %s", async (output, expected) => {
  const pod = (name: string, priority: number) => ({ metadata: { name }, spec: { priority } });
  const respond = () => ({ items: [pod("ten", 10), pod("nine", 9)] });
  expect((await wherry(["get", "pods", "--sort-by=.spec.priority", "-o", output], { respond })).out).toBe(expected);
});
