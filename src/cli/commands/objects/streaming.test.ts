import { describe, expect, test } from "bun:test";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const deployment = (updatedReplicas: number, availableReplicas: number, replicas = 2, overrides: object = {}) => ({
  apiVersion: "apps/v1",
  kind: "Deployment",
  metadata: {
    name: "web",
    namespace: "default",
    uid: "d",
    generation: 2,
    resourceVersion: "9",
    annotations: { "deployment.kubernetes.io/revision": "3", mine: "kept" },
  },
  spec: { replicas: 2, selector: { matchLabels: { app: "web" } }, template: template("c") },
  status: { observedGeneration: 2, replicas, updatedReplicas, availableReplicas, ...overrides },
});
const template = (image: string, labels: object = {}) => ({
  metadata: { labels: { app: "web", ...labels } },
  spec: { containers: [{ name: "nginx", image }] },
});
const replicaSet = (revision: number, image: string, owner = "d") => ({
  metadata: {
    name: `web-${revision}`,
    annotations: {
      "deployment.kubernetes.io/revision": String(revision),
      "kubernetes.io/change-cause": revision === 2 ? "faster" : "",
    },
    ownerReferences: [{ uid: owner, kind: "Deployment", name: "web", controller: true }],
  },
  spec: { template: template(image, { "pod-template-hash": String(revision) }) },
});

describe("rollout status", () => {
  const respondWithStates =
    (...states: object[]): Responder =>
    ({ path }) =>
      path.includes("watch=true")
        ? new Response(
            states
              .slice(1)
              .map((object) => `${JSON.stringify({ type: "MODIFIED", object })}\n`)
              .join(""),
          )
        : states[0];

  test("prints kubectl's progress messages until the Deployment is rolled out", async () => {
    const states = [deployment(0, 0), deployment(1, 1), deployment(2, 1, 3), deployment(2, 1), deployment(2, 2)];
    expect(
      await wherry(["rollout", "status", "deployment/web"], { respond: respondWithStates(...states) }),
    ).toMatchObject({
      code: 0,
      out: [
        'Waiting for deployment "web" rollout to finish: 0 out of 2 new replicas have been updated...',
        'Waiting for deployment "web" rollout to finish: 1 out of 2 new replicas have been updated...',
        'Waiting for deployment "web" rollout to finish: 1 old replicas are pending termination...',
        'Waiting for deployment "web" rollout to finish: 1 of 2 updated replicas are available...',
        'deployment "web" successfully rolled out',
        "",
      ].join("\n"),
    });
  });

  test("fails when the deadline is exceeded", async () => {
    const stalledDeployment = deployment(0, 0, 2, {
      conditions: [{ type: "Progressing", status: "False", reason: "ProgressDeadlineExceeded" }],
    });
    const { code, err } = await wherry(["rollout", "status", "deployment", "web"], {
      respond: respondWithStates(stalledDeployment),
    });
    expect({ code, err }).toEqual({ code: 1, err: 'error: deployment "web" exceeded its progress deadline\n' });
  });

  test("reports the unready and updated pods of a StatefulSet", async () => {
    const statefulSet = (readyReplicas: number, updatedReplicas: number, updateStrategy: object) => ({
      apiVersion: "apps/v1",
      kind: "StatefulSet",
      metadata: { name: "db", namespace: "default", generation: 2 },
      spec: { replicas: 3, updateStrategy },
      status: { observedGeneration: 2, readyReplicas, updatedReplicas, currentReplicas: 3, currentRevision: "db-1" },
    });
    const partition = { type: "RollingUpdate", rollingUpdate: { partition: 1 } };
    const states = [statefulSet(3, 0, partition), statefulSet(2, 1, partition), statefulSet(3, 2, partition)];
    expect((await wherry(["rollout", "status", "sts/db"], { respond: respondWithStates(...states) })).out).toBe(
      [
        "Waiting for partitioned roll out to finish: 0 out of 2 new pods have been updated...",
        "Waiting for 1 pods to be ready...",
        "partitioned roll out complete: 2 new pods have been updated...",
        "",
      ].join("\n"),
    );
    const unpartitioned = { ...statefulSet(3, 3, { type: "RollingUpdate" }) };
    const done = { ...unpartitioned, status: { ...unpartitioned.status, updateRevision: "db-1" } };
    expect((await wherry(["rollout", "status", "sts/db"], { respond: respondWithStates(done) })).out).toBe(
      "statefulset rolling update complete 3 pods at revision db-1...\n",
    );
    expect(
      await wherry(["rollout", "status", "sts/db"], {
        respond: respondWithStates(statefulSet(3, 0, { type: "OnDelete" })),
      }),
    ).toMatchObject({ code: 1, err: "error: rollout status is only available for RollingUpdate strategy type\n" });
  });

  test("reports the updated and available pods of a DaemonSet", async () => {
    const daemonSet = (updatedNumberScheduled: number, numberAvailable: number) => ({
      apiVersion: "apps/v1",
      kind: "DaemonSet",
      metadata: { name: "agent", namespace: "default", generation: 2 },
      spec: { updateStrategy: { type: "RollingUpdate" } },
      status: { observedGeneration: 2, desiredNumberScheduled: 2, updatedNumberScheduled, numberAvailable },
    });
    const states = [daemonSet(1, 1), daemonSet(2, 1), daemonSet(2, 2)];
    expect((await wherry(["rollout", "status", "ds/agent"], { respond: respondWithStates(...states) })).out).toBe(
      [
        'Waiting for daemon set "agent" rollout to finish: 1 out of 2 new pods have been updated...',
        'Waiting for daemon set "agent" rollout to finish: 1 of 2 updated pods are available...',
        'daemon set "agent" successfully rolled out',
        "",
      ].join("\n"),
    );
  });

  test("a kind without rollouts is a usage error", async () => {
    const { code, err } = await wherry(["rollout", "status", "pod/web"]);
    expect(code).toBe(2);
    expect(err).toContain("a Pod has no rollout");
  });
});

describe("rollout history and undo", () => {
  const respond: Responder = ({ method, path }) => {
    if (path.includes("/replicasets"))
      return {
        items: [replicaSet(3, "c"), replicaSet(1, "a"), replicaSet(2, "b"), replicaSet(9, "x", "other-owner")],
      };
    return method === "PATCH" || method === "GET" ? deployment(2, 2) : undefined;
  };

  test("history lists the revisions of this deployment, oldest first", async () => {
    expect((await wherry(["rollout", "history", "deployment/web"], { respond })).out).toBe(
      "deployment.apps/web \nREVISION  CHANGE-CAUSE\n1         <none>\n2         faster\n3         <none>\n\n",
    );
  });

  test("history --revision prints the pod template with tabs, as kubectl does", async () => {
    const { out } = await wherry(["rollout", "history", "deployment/web", "--revision=2"], { respond });
    expect(out).toStartWith("deployment.apps/web with revision #2\nPod Template:\n  Labels:\t");
    expect(out).toContain("\n    Image:\t");
  });

  test("undo restores the previous revision's template and change cause", async () => {
    const { out, requests } = await wherry(["rollout", "undo", "deployment/web"], { respond });
    expect(out).toBe("deployment.apps/web rolled back\n");
    const patch = requests.at(-1);
    expect(patch?.headers.get("content-type")).toBe("application/json-patch+json");
    expect(patch?.body).toEqual([
      { op: "replace", path: "/spec/template", value: template("b") },
      {
        op: "replace",
        path: "/metadata/annotations",
        value: { "deployment.kubernetes.io/revision": "3", "kubernetes.io/change-cause": "faster" },
      },
    ]);
  });

  test("undo warns that changes to a Compose service's secret files are not rolled back", async () => {
    const metadata = { annotations: { "compose.wherry.io/files": "earlier" } };
    const earlier = { ...replicaSet(2, "b"), spec: { template: { ...template("b"), metadata } } };
    const withFiles: Responder = (request) =>
      request.path.includes("/replicasets") ? { items: [earlier, replicaSet(3, "c")] } : respond(request);
    const undo = async (respond: Responder) => (await wherry(["rollout", "undo", "deployment/web"], { respond })).err;
    expect([await undo(respond), await undo(withFiles)]).toEqual(["", expect.stringContaining("are not rolled back")]);
  });

  test("undo does nothing for the current revision, and fails for an unknown revision", async () => {
    const undo = (revision: number) =>
      wherry(["rollout", "undo", "deployment/web", `--to-revision=${revision}`], { respond });
    expect((await undo(3)).out).toBe(
      "deployment.apps/web skipped rollback (current template already matches revision 3)\n",
    );
    expect(await undo(7)).toMatchObject({ code: 1, err: "error: unable to find specified revision 7 in history\n" });
  });

  test("a StatefulSet's history and undo use its ControllerRevisions", async () => {
    const statefulSet = {
      apiVersion: "apps/v1",
      kind: "StatefulSet",
      metadata: { name: "db", namespace: "default", uid: "db" },
      spec: { template: template("new"), selector: { matchLabels: { app: "db" } } },
    };
    const revision = (number: number, image: string, uid = "db") => ({
      metadata: { name: `db-${number}`, ownerReferences: [{ uid }] },
      data: { spec: { template: { ...template(image), $patch: "replace" } } },
      revision: number,
    });
    const items = [revision(3, "new"), revision(2, "old"), revision(4, "other", "other-owner")];
    const respondWithSet: Responder = ({ path }) => (path.includes("/controllerrevisions") ? { items } : statefulSet);
    expect((await wherry(["rollout", "history", "sts/db"], { respond: respondWithSet })).out).toBe(
      "statefulset.apps/db \nREVISION  CHANGE-CAUSE\n2         <none>\n3         <none>\n\n",
    );
    const { out, requests } = await wherry(["rollout", "undo", "sts/db"], { respond: respondWithSet });
    expect(out).toBe("statefulset.apps/db rolled back\n");
    expect(requests.at(-1)?.headers.get("content-type")).toBe("application/strategic-merge-patch+json");
    expect(requests.at(-1)?.body).toEqual(revision(2, "old").data);
    const dryRun = await wherry(["rollout", "undo", "sts/db", "--dry-run=client"], { respond: respondWithSet });
    expect(dryRun.out).toStartWith("statefulset.apps/db will roll back to Pod Template:\n");
    items.splice(1, 1);
    expect((await wherry(["rollout", "undo", "sts/db"], { respond: respondWithSet })).err).toBe(
      "error: no last revision to roll back to\n",
    );
  });
});

describe("logs", () => {
  const pod = (name: string, created: string, containers = ["nginx"]) => ({
    metadata: { name, namespace: "default", creationTimestamp: created },
    spec: { containers: containers.map((container) => ({ name: container })) },
    status: { phase: "Running" },
  });
  const respondWithLogs: Responder = ({ path }) => {
    if (path.includes("/log?"))
      return new Response(`${/pods\/(\w+)\/log/.exec(path)?.[1]}: ${/container=(\w+)/.exec(path)?.[1]}\n`);
    if (path.includes("/pods?")) return { items: [pod("b", "2026-01-02T00:00:00Z"), pod("a", "2026-01-01T00:00:00Z")] };
    if (path.endsWith("/deployments/web")) return deployment(2, 2);
    return pod("a", "2026-01-01T00:00:00Z", ["nginx", "side"]);
  };

  test("defaults to the first container of a multi-container pod", async () => {
    const { out, err, requests } = await wherry(["logs", "a", "--tail=3", "--since=2m", "--timestamps"], {
      respond: respondWithLogs,
    });
    expect({ out, err }).toEqual({ out: "a: nginx\n", err: 'Defaulted container "nginx" out of: nginx, side\n' });
    expect(requests.at(-1)?.path).toEndWith("?container=nginx&timestamps=true&tailLines=3&sinceSeconds=120");
  });

  test("--all-containers prints the logs in sequence, and --prefix labels each line", async () => {
    expect((await wherry(["logs", "a", "--all-containers"], { respond: respondWithLogs })).out).toBe(
      "a: nginx\na: side\n",
    );
    expect((await wherry(["logs", "a", "-c", "side", "--prefix"], { respond: respondWithLogs })).out).toBe(
      "[pod/a/side] a: side\n",
    );
  });

  test("selects pods by Deployment or by label", async () => {
    const { out, err } = await wherry(["logs", "deployment/web"], { respond: respondWithLogs });
    expect({ out, err }).toEqual({ out: "a: nginx\n", err: "Found 2 pods, using pod/a\n" });
    const labelled = await wherry(["logs", "-l", "app=web"], { respond: respondWithLogs });
    expect(labelled.out).toBe("b: nginx\na: nginx\n");
    expect(labelled.requests.at(-1)?.path).toContain("tailLines=10");
    const all = await wherry(["logs", "-l", "app=web", "--tail=-1"], { respond: respondWithLogs });
    expect(all.requests.at(-1)?.path).not.toContain("tailLines");
  });

  test("--all-pods prefixes each line with its pod and container", async () => {
    const { out, err } = await wherry(["logs", "deployment/web", "--all-pods"], { respond: respondWithLogs });
    expect({ out, err }).toEqual({ out: "[pod/a/nginx] a: nginx\n[pod/b/nginx] b: nginx\n", err: "" });
  });
});

describe("wait", () => {
  const pod = (phase: string, ready: string, overrides: object = {}) => ({
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "web", namespace: "default", uid: "p", generation: 2, resourceVersion: "5" },
    status: { phase, conditions: [{ type: "Ready", status: ready, observedGeneration: 2, ...overrides }] },
  });
  const respondWithChanges =
    (first: object | undefined, ...events: readonly (readonly [type: string, object: object])[]): Responder =>
    ({ path }) =>
      path.includes("watch=true")
        ? new Response(events.map(([type, object]) => `${JSON.stringify({ type, object })}\n`).join(""))
        : first;

  test("waits for a condition, ignoring the case of its name", async () => {
    const respond = respondWithChanges(pod("Pending", "False"), ["MODIFIED", pod("Running", "True")]);
    const { code, out, requests } = await wherry(["wait", "pod/web", "--for=condition=ready", "--timeout=-1s"], {
      respond,
    });
    expect({ code, out }).toEqual({ code: 0, out: "pod/web condition met\n" });
    expect(requests[1]?.path).toBe(
      "/api/v1/namespaces/default/pods?fieldSelector=metadata.name=web&resourceVersion=5&watch=true",
    );
  });

  test("ignores a condition from an older generation", async () => {
    const respond = respondWithChanges(pod("Running", "True", { observedGeneration: 1 }));
    expect(await wherry(["wait", "pod/web", "--for=condition=Ready", "--timeout=0"], { respond })).toMatchObject({
      code: 1,
      err: "error: condition not met for pods/web\n",
    });
  });

  test("waits for a JSONPath to have a given value, or any value", async () => {
    const respond = respondWithChanges(pod("Running", "True"));
    const exitCodeFor = async (condition: string) =>
      (await wherry(["wait", "pod/web", `--for=jsonpath=${condition}`, "--timeout=0"], { respond })).code;
    expect(await exitCodeFor("{.status.phase}=Running")).toBe(0);
    expect(await exitCodeFor(".status.phase='Running'")).toBe(0);
    expect(await exitCodeFor("{.status.phase}=Failed")).toBe(1);
    expect(await exitCodeFor('{.status.conditions[?(@.type=="Ready")].status}=True')).toBe(0);
    expect(await exitCodeFor('{.status.conditions[?(@.type=="Ready")].status}')).toBe(0);
    expect(await exitCodeFor("{.status.podIP}")).toBe(1);
    expect(await exitCodeFor("{.status.phase}=")).toBe(2);
  });

  test("waits for creation and deletion, and treats a missing object as deleted", async () => {
    const creation = respondWithChanges(undefined, ["ADDED", pod("Pending", "False")]);
    expect((await wherry(["wait", "pod/web", "--for=create", "--timeout=-1"], { respond: creation })).out).toBe(
      "pod/web condition met\n",
    );
    const deletion = respondWithChanges(pod("Running", "True"), ["DELETED", pod("Running", "True")]);
    expect((await wherry(["wait", "pod/web", "--for=delete", "--timeout=-1"], { respond: deletion })).out).toBe(
      "pod/web condition met\n",
    );
    expect(await wherry(["wait", "pod/web", "--for=delete"])).toMatchObject({ code: 0, out: "", err: "" });
  });

  test("survives a temporary server outage, but fails if the first request cannot connect", async () => {
    let requestCount = 0;
    const respond: Responder = ({ path }) => {
      if (path.includes("watch=true"))
        return new Response(new ReadableStream({ start: (stream) => stream.error(new Error("socket closed")) }));
      requestCount++;
      if (requestCount === 2) throw new Error("ECONNREFUSED");
      return requestCount === 1 ? pod("Pending", "False") : pod("Running", "True");
    };
    const args = ["wait", "pod/web", "--for=condition=Ready", "--timeout=-1"];
    expect(await wherry(args, { respond })).toMatchObject({ code: 0, out: "pod/web condition met\n", err: "" });
    const unreachable: Responder = () => {
      throw new Error("ECONNREFUSED");
    };
    expect((await wherry(args, { respond: unreachable })).err).toContain("was refused");
  });

  test("fails on a timeout, a missing object or an unknown condition", async () => {
    const respond = respondWithChanges(pod("Pending", "False"));
    expect(await wherry(["wait", "pod/web", "--for=condition=Ready", "--timeout=2s"], { respond })).toMatchObject({
      code: 1,
      err: "error: timed out waiting for the condition on pods/web\n",
    });
    expect(await wherry(["wait", "pod/no", "--for=condition=Ready"])).toMatchObject({
      code: 1,
      err: 'Error from server (NotFound): pods "no" not found\n',
    });
    expect((await wherry(["wait", "pod/web", "--for=ready"])).err).toContain('unrecognized condition: "ready"');
  });
});

describe("events", () => {
  const event = (name: string, type: string, lastTimestamp: string, overrides: object = {}) => ({
    metadata: { name, namespace: "default", creationTimestamp: lastTimestamp },
    involvedObject: { kind: "Pod", name: "web" },
    type,
    reason: "Pulled",
    message: `${name} \n`,
    firstTimestamp: "2026-11-23T11:50:00Z",
    lastTimestamp,
    ...overrides,
  });
  const items = [
    event("late", "Warning", "2026-11-23T11:59:00Z", { count: 3 }),
    event("early", "Normal", "2026-11-23T11:55:00Z"),
  ];
  const respond: Responder = ({ path }) =>
    path.includes("watch=true")
      ? new Response(`${JSON.stringify({ type: "ADDED", object: event("new", "Normal", "2026-11-23T12:00:00Z") })}\n`)
      : { items, metadata: { resourceVersion: "8" } };

  test("lists events oldest first, with their counts", async () => {
    const { out, requests } = await wherry(["events", "--for", "po/web"], { respond });
    expect(out).toBe(
      [
        "LAST SEEN           TYPE      REASON   OBJECT    MESSAGE",
        "5m                  Normal    Pulled   Pod/web   early",
        "60s (x3 over 10m)   Warning   Pulled   Pod/web   late",
        "",
      ].join("\n"),
    );
    expect(requests[0]?.path).toContain("fieldSelector=involvedObject.kind=Pod,involvedObject.name=web");
  });

  test("--no-headers does not change the JSON output", async () => {
    const { out } = await wherry(["events", "-o", "json", "--no-headers"], { respond });
    expect(JSON.parse(out).items).toHaveLength(2);
  });

  test("supports --types, -A and --watch", async () => {
    const { out, requests } = await wherry(["events", "-A", "--types=normal", "-w", "--no-headers"], { respond });
    expect(out).toBe(
      "default   5m    Normal   Pulled   Pod/web   early\ndefault   0s    Normal   Pulled   Pod/web   new\n",
    );
    expect(requests[1]?.path).toContain("resourceVersion=8&watch=true");
  });

  test("--since lists expired events from the history, in the same format", async () => {
    const event = (name: string, type: string) => ({
      metadata: { name, namespace: "default", uid: name },
      involvedObject: { kind: "Pod", name },
      type,
      reason: "Unhealthy",
      message: `of ${name}`,
      count: 3,
      firstTimestamp: "2026-11-20T12:00:00Z",
      lastTimestamp: "2026-11-21T12:00:00Z",
    });
    const respond: Responder = ({ path }) =>
      path === "/wherry/v1/history?namespace=default&since=2026-11-20T12:00:00.000Z"
        ? { items: [event("web", "Warning"), event("db", "Warning"), event("web", "Normal")] }
        : undefined;
    const { out } = await wherry(["events", "--since=3d", "--for=pod/web", "--types=Warning"], { respond });
    expect(out.split("\n").slice(1).join()).toMatch(/^2d .*Warning +Unhealthy +Pod\/web +of web,$/);
    expect(await wherry(["events", "--since=3d", "-w"])).toMatchObject({ code: 2 });
  });

  test("reports an empty result, and rejects an invalid --types or --for", async () => {
    const none = await wherry(["events"], { respond: () => ({ items: [] }) });
    expect(none).toMatchObject({ code: 0, out: "", err: "No events found in default namespace.\n" });
    expect((await wherry(["events", "--types=Odd"])).err).toContain("valid --types are Normal or Warning");
    expect((await wherry(["events", "--for=web"])).err).toContain("--for must be in resource/name form");
  });
});
