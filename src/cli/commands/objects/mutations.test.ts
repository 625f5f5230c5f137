import { describe, expect, test } from "bun:test";
import { type Responder, wherry } from "../../cluster.test_support.ts";

/** A stateless fake server. It echoes the body of a POST, and responds to any GET or PATCH with a fixed Deployment. */
const echo: Responder = ({ method, body, path }) => {
  if (method === "POST") return body;
  if (method === "PATCH" || method === "GET") return { apiVersion: "apps/v1", kind: "Deployment", ...deployment(path) };
  return { kind: "Status", status: "Success", details: { uid: "u1" } };
};
const deployment = (path: string) => ({
  metadata: { name: /deployments\/([^/?]+)/.exec(path)?.[1] ?? "web", labels: { app: "web" } },
  spec: {
    selector: { matchLabels: { app: "web" } },
    template: { spec: { containers: [{ name: "nginx", image: "nginx", ports: [{ containerPort: 80 }] }] } },
  },
});

describe("create", () => {
  test("create deployment generates the same labels, selector and container as kubectl", async () => {
    const { out, requests } = await wherry(
      ["create", "deployment", "web", "--image=team/nginx:1", "--port=80", "--replicas=3"],
      {
        respond: echo,
      },
    );
    expect(out).toBe("deployment.apps/web created\n");
    expect(requests[0]?.path).toBe(
      "/apis/apps/v1/namespaces/default/deployments?fieldManager=kubectl-create&fieldValidation=Strict",
    );
    expect(requests[0]?.body).toEqual({
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata: { name: "web", labels: { app: "web" }, namespace: "default" },
      spec: {
        replicas: 3,
        selector: { matchLabels: { app: "web" } },
        strategy: {},
        template: {
          metadata: { labels: { app: "web" } },
          spec: {
            containers: [{ name: "nginx", image: "team/nginx:1", ports: [{ containerPort: 80 }], resources: {} }],
          },
        },
      },
    });
  });

  test("create job creates a Job from an image or from a CronJob", async () => {
    const job = await wherry(["create", "job", "sum", "--image=busybox", "--", "expr", "1"], { respond: echo });
    expect(job.requests[0]?.body).toMatchObject({
      apiVersion: "batch/v1",
      spec: {
        template: {
          spec: {
            restartPolicy: "Never",
            containers: [{ name: "sum", image: "busybox", command: ["expr", "1"] }],
          },
        },
      },
    });
    const spec = { template: { spec: { containers: [{ name: "backup", image: "busybox" }] } } };
    const cronJob = { metadata: { name: "backup", uid: "u" }, spec: { schedule: "0 2 * * *", jobTemplate: { spec } } };
    const fromCronJob = await wherry(["create", "job", "now", "--from=cj/backup"], {
      respond: (request) => (request.method === "GET" ? cronJob : echo(request)),
    });
    expect(fromCronJob.requests[1]?.body).toMatchObject({
      metadata: {
        name: "now",
        annotations: { "cronjob.kubernetes.io/instantiate": "manual" },
        ownerReferences: [{ kind: "CronJob", name: "backup", uid: "u" }],
      },
      spec,
    });
    expect(await wherry(["create", "job", "x"])).toMatchObject({ code: 2 });
  });

  test("create pdb accepts a number or a percentage", async () => {
    const pdb = ["create", "pdb", "web", "--selector=app=web"];
    const { requests } = await wherry([...pdb, "--min-available=2"], { respond: echo });
    expect(requests[0]?.body).toMatchObject({ spec: { minAvailable: 2, selector: { matchLabels: { app: "web" } } } });
    const percentage = await wherry([...pdb, "--max-unavailable=50%"], { respond: echo });
    expect(percentage.requests[0]?.body).toMatchObject({ spec: { maxUnavailable: "50%" } });
    expect(await wherry(pdb)).toMatchObject({ code: 2 });
  });

  test("--dry-run=client sends no request, and --dry-run=server sends dryRun=All", async () => {
    const client = await wherry(["create", "ns", "harbour", "--dry-run=client"]);
    expect(client).toMatchObject({ out: "namespace/harbour created (dry run)\n", requests: [] });
    const server = await wherry(["create", "ns", "harbour", "--dry-run=server"], { respond: echo });
    expect(server.out).toBe("namespace/harbour created (server dry run)\n");
    expect(server.requests[0]?.path).toContain("dryRun=All");
  });

  test("a ConfigMap takes literals, files, directories and env files", async () => {
    const files = {
      "/home/me/conf/a": "A",
      "/home/me/conf/b": "B",
      "/home/me/vars": "# none\nX=1\n",
      "/home/me/raw": "z",
    };
    const args = ["--from-literal=k=v=w", "--from-file=conf", "--from-file=named=raw", "--from-env-file=vars"];
    const { requests } = await wherry(["create", "configmap", "settings", ...args], { respond: echo, files });
    expect(requests[0]?.body).toMatchObject({ data: { k: "v=w", a: "A", b: "B", named: "z", X: "1" } });
  });

  test("rejects a duplicate key", async () => {
    const { code, err } = await wherry(["create", "cm", "x", "--from-literal=a=1", "--from-literal=a=2"]);
    expect({ code, err }).toEqual({
      code: 2,
      err: 'error: cannot add key "a", another key by that name already exists\n',
    });
  });

  test("base64-encodes a Secret's values", async () => {
    const { requests } = await wherry(["create", "secret", "generic", "s", "--from-literal=p=é"], { respond: echo });
    expect(requests[0]?.body).toMatchObject({ data: { p: "w6k=" } });
  });

  test('--dry-run=client -o yaml adds empty fields such as "status: {}" only to objects that are built from flags', async () => {
    const dryRunOutput = async (...argv: string[]) => (await wherry([...argv, "--dry-run=client", "-o", "yaml"])).out;
    expect(await dryRunOutput("create", "ns", "x")).toBe(
      "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: x\nspec: {}\nstatus: {}\n",
    );
    expect(await dryRunOutput("create", "deploy", "x", "--image=y")).toEndWith("status: {}\n");
    expect(await dryRunOutput("create", "svc", "clusterip", "x", "--tcp=80")).toEndWith(
      "status:\n  loadBalancer: {}\n",
    );
    const files = { "/home/me/ns.yaml": "apiVersion: v1\nkind: Namespace\nmetadata: {name: x}\n" };
    const file = await wherry(["create", "-f", "ns.yaml", "--dry-run=client", "-o", "yaml"], { files });
    expect(file.out).not.toContain("status");
  });

  test("TLS Secrets, registry Secrets and ExternalName Services match kubectl's", async () => {
    const files = {
      "/home/me/c": "-----BEGIN CERTIFICATE-----\nx\n-----END CERTIFICATE-----\n",
      "/home/me/k": "-----BEGIN RSA PRIVATE KEY-----\nx\n-----END RSA PRIVATE KEY-----\n",
    };
    const create = (...argv: string[]) => wherry(["create", ...argv], { respond: echo, files });
    const tls = await create("secret", "tls", "t", "--cert=c", "--key=k");
    expect(tls.requests[0]?.body).toMatchObject({
      type: "kubernetes.io/tls",
      data: { "tls.crt": btoa(files["/home/me/c"]), "tls.key": btoa(files["/home/me/k"]) },
    });
    expect(await create("secret", "tls", "t", "--cert=k", "--key=k")).toMatchObject({ code: 2 });
    const login = ["--docker-server=a", "--docker-username=b", "--docker-password=c"];
    const registry = await create("secret", "docker-registry", "r", ...login);
    expect(registry.requests[0]?.body).toMatchObject({
      type: "kubernetes.io/dockerconfigjson",
      data: {
        ".dockerconfigjson": "eyJhdXRocyI6eyJhIjp7InVzZXJuYW1lIjoiYiIsInBhc3N3b3JkIjoiYyIsImF1dGgiOiJZanBqIn19fQ==",
      },
    });
    const externalName = await create("svc", "externalname", "db", "--external-name=a.b");
    expect(externalName.requests[0]?.body).toMatchObject({ spec: { type: "ExternalName", externalName: "a.b" } });
  });

  test("-f creates each document of a file, and continues after a failure", async () => {
    const files = {
      "/home/me/two.yaml":
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: bad}\n---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: good}\n",
    };
    const respond: Responder = ({ body }) =>
      JSON.stringify(body).includes("bad")
        ? Response.json(
            { kind: "Status", reason: "AlreadyExists", message: "there already", code: 409 },
            { status: 409 },
          )
        : body;
    expect(await wherry(["create", "-f", "two.yaml"], { respond, files })).toMatchObject({
      code: 1,
      out: "configmap/good created\n",
      err: 'Error from server (AlreadyExists): error when creating "two.yaml": there already\n',
    });
  });
});

describe("run and expose", () => {
  test("arguments after -- become the container's args, or its command with --command", async () => {
    const createdPod = async (...flags: string[]) => {
      const { requests } = await wherry(["run", "a", "--image=busybox", ...flags, "--", "sleep", "-x", "5"], {
        respond: echo,
      });
      return requests[0]?.body;
    };
    expect(await createdPod()).toMatchObject({ spec: { containers: [{ args: ["sleep", "-x", "5"] }] } });
    expect(await createdPod("--command")).toMatchObject({ spec: { containers: [{ command: ["sleep", "-x", "5"] }] } });
  });

  test("--expose prints two YAML documents, and an invalid image name is rejected", async () => {
    const flags = ["--image=x", "--expose", "--port=80", "--dry-run=client", "-o", "yaml"];
    const documents = (await wherry(["run", "x", ...flags])).out.split("---\n");
    expect(documents.map((text) => /kind: (\w+)/.exec(text)?.[1])).toEqual(["Service", "Pod"]);
    for (const image of ["", "BAD image"]) expect((await wherry(["run", "x", `--image=${image}`])).code).toBe(2);
  });

  test("expose takes the deployment's selector, labels and ports", async () => {
    const { out, requests } = await wherry(["expose", "deployment", "web", "--port=8080", "--target-port=80"], {
      respond: echo,
    });
    expect(out).toBe("service/web exposed\n");
    expect(requests[1]?.body).toMatchObject({
      metadata: { name: "web", labels: { app: "web" } },
      spec: { selector: { app: "web" }, ports: [{ port: 8080, protocol: "TCP", targetPort: 80 }] },
    });
    const withContainerPort = await wherry(["expose", "deployment/web", "--name=n", "--type=NodePort"], {
      respond: echo,
    });
    expect(withContainerPort.requests[1]?.body).toMatchObject({
      metadata: { name: "n" },
      spec: { type: "NodePort", ports: [{ port: 80, protocol: "TCP", targetPort: 80 }] },
    });
  });

  test("expose --host creates an Ingress, and --tls requests a certificate", async () => {
    const service = { kind: "Service", metadata: { name: "web" }, spec: { ports: [{ port: 8080 }] } };
    const event = { reason: "CertificateMade", message: "for shop.example.com", metadata: { name: "x" } };
    const respond: Responder = ({ method, path, body }) =>
      method === "POST" ? body : path.includes("/events") ? { items: [event] } : service;
    const { out, err, requests } = await wherry(["expose", "web", "--host=shop.example.com", "--tls=auto"], {
      respond,
    });
    expect(out).toBe("ingress.networking.k8s.io/web exposed\n");
    expect(err).toContain("CertificateMade: for shop.example.com");
    const backend = { service: { name: "web", port: { number: 8080 } } };
    expect(requests.find(({ method }) => method === "POST")?.body).toMatchObject({
      metadata: { name: "web", annotations: { "wherry.io/tls": "auto", "wherry.io/https-redirect": "true" } },
      spec: { rules: [{ host: "shop.example.com", http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }] },
    });
    expect((await wherry(["expose", "deployment", "web", "--tls=auto"], { respond })).code).toBe(2);
  });

  test("expose --tls adds a certificate to an already exposed host, or explains why it cannot", async () => {
    const spec = { selector: { app: "web" }, ports: [{ port: 80 }] };
    const service = { kind: "Service", metadata: { name: "web" }, spec };
    const deployment = {
      kind: "Deployment",
      metadata: { name: "web" },
      spec: { selector: { matchLabels: spec.selector }, template: { spec: { containers: [] } } },
    };
    const http = { paths: [{ backend: { service: { name: "web", port: { number: 80 } } } }] };
    const expose = (args: string, specOverrides: object = {}, annotations: object = {}) => {
      const metadata = { name: "web", namespace: "default", resourceVersion: "7", annotations };
      const type = { apiVersion: "networking.k8s.io/v1", kind: "Ingress" };
      const ingress = { ...type, metadata, spec: { rules: [{ host: "a.test", http }], ...specOverrides } };
      const alreadyExistsStatus = {
        kind: "Status",
        status: "Failure",
        reason: "AlreadyExists",
        code: 409,
        message: "exists",
      };
      const events = [{ reason: "CertificateWaits", message: "earlier", metadata: { name: "old" } }];
      const respond: Responder = ({ method, path }) => {
        if (method === "POST") return Response.json(alreadyExistsStatus, { status: 409 });
        if (method === "PATCH") events.push({ reason: "CertificateMade", message: "now", metadata: { name: "new" } });
        if (path.includes("/events")) return { items: events };
        return path.includes("/ingresses/") ? ingress : path.includes("/deployments/") ? deployment : service;
      };
      return wherry(["expose", ...args.split(" ")], { respond });
    };
    for (const target of ["web", "deployment/web --port=80"]) {
      const { code, out, err, requests } = await expose(`${target} --host=a.test --tls=internal`);
      expect([code, out]).toEqual([0, "ingress.networking.k8s.io/web configured\n"]);
      expect(err).toContain("CertificateMade: now");
      expect(requests.find(({ method }) => method === "PATCH")?.body).toEqual({
        metadata: {
          resourceVersion: "7",
          annotations: { "wherry.io/tls": "internal", "wherry.io/https-redirect": "true" },
        },
      });
    }
    const again = await expose("web --host=a.test --tls=auto", {}, { "wherry.io/tls": "auto" });
    expect([again.code, again.out]).toEqual([0, "ingress.networking.k8s.io/web unchanged\n"]);
    const bypass = await expose("web --host=b.test", {}, { "nginx.ingress.kubernetes.io/auth-type": "basic" });
    expect([bypass.code, bypass.err]).toEqual([1, expect.stringContaining("wherry edit ingress web")]);
    expect(bypass.requests.map(({ method }) => method)).not.toContain("PATCH");
    const rejections = [
      ["web --host=a.test", {}, "use --tls"],
      ["web --host=a.test --tls=auto", { tls: [{ secretName: "own" }] }, "has its own certificate"],
      ["web --host=a.test --tls=auto", { rules: [{ host: "a.test", http }, { host: "b.test" }] }, "wherry annotate"],
    ] as const;
    for (const [args, specOverrides, advice] of rejections) {
      const { code, err, requests } = await expose(args, specOverrides);
      expect([code, err]).toEqual([1, expect.stringContaining(advice)]);
      expect(requests.map(({ method }) => method)).not.toContain("PATCH");
    }
  });
});

describe("apply", () => {
  const postOnly: Responder = ({ method, body }) => (method === "POST" ? body : undefined);
  const manifest = (value: string) =>
    `apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\ndata: {value: "${value}"}\n`;

  test("creates a missing object, patches a changed one, and skips an unchanged one", async () => {
    let stored: unknown;
    const respond: Responder = ({ method, body }) => {
      if (method === "POST") stored = body;
      return stored;
    };
    const apply = (value: string) => wherry(["apply", "-f", "-"], { respond, input: manifest(value) });
    expect((await apply("one")).out).toBe("configmap/settings created\n");
    expect((await apply("one")).out).toBe("configmap/settings unchanged\n");
    const changed = await apply("two");
    expect(changed.out).toBe("configmap/settings configured\n");
    const patch = changed.requests.at(-1);
    expect(patch?.headers.get("content-type")).toBe("application/strategic-merge-patch+json");
    expect(patch?.body).toMatchObject({ data: { value: "two" } });
  });

  test("retries after a conflict", async () => {
    let conflicts = 2;
    const respond: Responder = ({ method }) => {
      if (method === "PATCH" && conflicts-- > 0)
        return Response.json({ kind: "Status", reason: "Conflict", message: "x", code: 409 }, { status: 409 });
      return { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "settings" } };
    };
    const { code, out, requests } = await wherry(["apply", "-f", "-"], { respond, input: manifest("one") });
    expect({ code, out }).toEqual({ code: 0, out: "configmap/settings configured\n" });
    expect(requests.filter(({ method }) => method === "PATCH")).toHaveLength(3);
  });

  test("reports an unknown kind, invalid YAML and a missing file", async () => {
    const apply = (text: string) => wherry(["apply", "-f", "f.yaml"], { files: { "/home/me/f.yaml": text } });
    expect((await apply("apiVersion: v1\nkind: Foo\nmetadata: {name: x}\n")).err).toContain(
      'no matches for kind "Foo" in version "v1"',
    );
    expect((await apply("a: [")).err).toStartWith("error: error parsing f.yaml: ");
    expect((await wherry(["apply", "-f", "absent.yaml"])).err).toBe('error: the path "absent.yaml" does not exist\n');
  });

  test("reports an invalid file or document, and applies the others", async () => {
    const files = {
      "/home/me/d/a.yaml": manifest("one"),
      "/home/me/d/b.yaml": "a: {b",
      "/home/me/d/c.yaml": `${manifest("two").replace("settings", "more")}---\nkind: Foo\napiVersion: v1\nmetadata: {name: x}\n`,
    };
    const { code, out, err } = await wherry(["apply", "-f", "d"], { respond: postOnly, files });
    expect({ code, out }).toEqual({ code: 1, out: "configmap/settings created\nconfigmap/more created\n" });
    expect(err).toMatch(/^error: error parsing d\/b\.yaml: .+ at line 1, column 6\nerror: .+no matches for kind "Foo"/);
    const created = await wherry(["create", "-f", "d"], { respond: postOnly, files });
    expect(created).toMatchObject({ code: 1, out: "configmap/settings created\nconfigmap/more created\n" });
  });

  test("--validate sets fieldValidation", async () => {
    const apply = (...flags: string[]) =>
      wherry(["apply", "-f", "-", ...flags], { respond: postOnly, input: manifest("one") });
    for (const [flag, expected] of [
      ["--validate=false", "Ignore"],
      ["--validate=warn", "Warn"],
      ["--validate", "Strict"],
    ] as const)
      expect((await apply(flag)).requests.at(-1)?.path).toContain(`fieldValidation=${expected}`);
    expect((await apply("--validate=perhaps")).code).toBe(2);
  });

  test("-k builds with kustomize, or else with kubectl, and changes nothing if the build fails", async () => {
    const run = async (args: string, installed: readonly string[], exitCode = 0) => {
      const calls: string[] = [];
      const start = (program: string, programArgs: readonly string[]) => {
        if (installed.includes(program)) calls.push([program, ...programArgs].join(" "));
        const output = (async function* () {
          yield Buffer.from(manifest("one"));
        })();
        const exit = { code: exitCode, stderr: exitCode === 0 ? "" : "Error: no such base" };
        return {
          output,
          exited: installed.includes(program) ? Promise.resolve(exit) : Promise.reject(new Error("ENOENT")),
        };
      };
      return { ...(await wherry(args.split(" "), { respond: postOnly, commandRunner: { start } })), calls };
    };
    const created = { code: 0, out: expect.stringContaining("/settings created") };
    const both = ["kustomize", "kubectl"];
    expect(await run("apply -k /a,b", both)).toMatchObject({ ...created, calls: ["kustomize build /a,b"] });
    expect(await run("create -k /o", ["kubectl"])).toMatchObject({ ...created, calls: ["kubectl kustomize /o"] });
    for (const [result, message] of [
      [await run("apply -k /o", []), "needs kustomize or kubectl"],
      [await run("delete -k /o", both, 1), "kustomize build failed: no such base"],
      [await run("get -k /o -f a.yaml", both), "only one of -f or -k"],
    ] as const)
      expect(result).toMatchObject({ code: 2, err: expect.stringContaining(message), requests: [] });
  });

  test("rejects -n if the manifest has a different namespace", async () => {
    const input = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x, namespace: a}\n";
    const { code, err } = await wherry(["apply", "-n", "b", "-f", "-"], { input });
    expect(code).toBe(1);
    expect(err).toContain('the namespace from the provided object "a" does not match the namespace "b"');
  });
});

describe("delete", () => {
  test("requests background deletion, prints the object's name and waits until it is gone", async () => {
    const object = { metadata: { name: "web", uid: "u1", resourceVersion: "7" } };
    const respond: Responder = ({ method, path }) => {
      if (method === "DELETE") return { kind: "Status", status: "Success", details: { uid: "u1" } };
      if (!path.includes("watch=true")) return object;
      return new Response(["MODIFIED", "DELETED"].map((type) => JSON.stringify({ type, object })).join("\n"));
    };
    const { code, out, requests } = await wherry(["delete", "deployment", "web"], { respond });
    expect({ code, out }).toEqual({ code: 0, out: 'deployment.apps "web" deleted from default namespace\n' });
    expect(requests[0]?.body).toEqual({ propagationPolicy: "Background" });
    expect(requests.at(-1)?.path).toContain("fieldSelector=metadata.name=web&resourceVersion=7&watch=true");
  });

  test("does not wait if the object was re-created or --wait=false is given", async () => {
    const respond: Responder = ({ method }) =>
      method === "DELETE" ? { kind: "Status", details: { uid: "old" } } : { metadata: { name: "web", uid: "new" } };
    expect((await wherry(["delete", "pod", "web"], { respond })).requests).toHaveLength(2);
    expect((await wherry(["delete", "pod", "web", "--wait=false"], { respond })).requests).toHaveLength(1);
  });

  test("gives up waiting after --timeout", async () => {
    const respond: Responder = () => ({ metadata: { name: "web", uid: "u1" } });
    const { code, err } = await wherry(["delete", "pod", "web", "--timeout=5s"], { respond });
    expect({ code, err }).toEqual({ code: 1, err: "error: timed out waiting for the condition on pods/web\n" });
  });

  test("deleting all objects of a type requires --all", async () => {
    expect(await wherry(["delete", "pods"])).toMatchObject({ code: 2, requests: [] });
    const respond: Responder = ({ method, path }) =>
      method === "GET" && path.includes("pods?")
        ? { items: [{ metadata: { name: "a" } }, { metadata: { name: "b" } }] }
        : method === "DELETE"
          ? {}
          : undefined;
    expect((await wherry(["delete", "pods", "--all"], { respond })).out).toBe(
      'pod "a" deleted from default namespace\npod "b" deleted from default namespace\n',
    );
  });

  test("--force deletes immediately with a warning, and --grace-period=0 requires --force", async () => {
    const forced = await wherry(["delete", "pod", "web", "--force"], { respond: () => ({}) });
    expect(forced.out).toBe('pod "web" force deleted from default namespace\n');
    expect(forced.err).toStartWith("Warning: Immediate deletion does not wait");
    expect(forced.requests[0]?.body).toMatchObject({ gracePeriodSeconds: 0 });
    expect((await wherry(["delete", "pod", "web", "--grace-period=0"])).code).toBe(2);
  });
});

describe("scale, set image, label", () => {
  test("scale patches the scale subresource", async () => {
    const { out, requests } = await wherry(["scale", "deployment/web", "--replicas=3"], { respond: echo });
    expect(out).toBe("deployment.apps/web scaled\n");
    expect(requests[1]).toMatchObject({
      method: "PATCH",
      path: "/apis/apps/v1/namespaces/default/deployments/web/scale?fieldManager=kubectl-scale",
      body: { spec: { replicas: 3 } },
    });
  });

  test("set image patches the named containers, and rejects an unknown container", async () => {
    const { out, requests } = await wherry(["set", "image", "deployment/web", "nginx=nginx:1.27"], { respond: echo });
    expect(out).toBe("deployment.apps/web image updated\n");
    expect(requests[1]?.body).toEqual({
      spec: { template: { spec: { containers: [{ name: "nginx", image: "nginx:1.27" }] } } },
    });
    const absent = await wherry(["set", "image", "deployment/web", "foo=x"], { respond: echo });
    expect(absent).toMatchObject({ code: 1, err: 'error: unable to find container named "foo"\n' });
  });

  test("label adds and removes labels, and replaces a value only with --overwrite", async () => {
    const label = (...argv: string[]) => wherry(["label", "deployment", "web", ...argv], { respond: echo });
    expect((await label("tier=front")).out).toBe("deployment.apps/web labeled\n");
    const removed = await label("app-");
    expect(removed.out).toBe("deployment.apps/web unlabeled\n");
    expect(removed.requests[1]?.body).toEqual({ metadata: { labels: { app: null } } });
    expect((await label("app=other")).err).toBe("error: 'app' already has a value (web), and --overwrite is false\n");
    expect((await label("app=other", "--overwrite")).code).toBe(0);
    expect((await label("app=web")).out).toBe("deployment.apps/web not labeled\n");
    expect((await label("none-")).out).toBe('label "none" not found.\ndeployment.apps/web not labeled\n');
  });
});

describe("create from flags", () => {
  const dryRunOutput = async (...argv: string[]) => {
    const { code, out, err } = await wherry(["create", ...argv, "--dry-run=client", "-o", "json"]);
    return code === 0 ? JSON.parse(out) : err;
  };

  test("an Ingress has one rule per host and one TLS entry per Secret", async () => {
    const rules = [
      "a.io/=web:http",
      "a.io/x*=api:80,tls=cert",
      "b.io/=web:80,tls=cert",
      "/=web:80",
      "a.io/y=api:80,tls",
    ];
    const { metadata, spec } = await dryRunOutput(
      "ingress",
      "web",
      "--class=nginx",
      "--annotation=rewrite=/",
      "--default-backend=web:80",
      ...rules.map((rule) => `--rule=${rule}`),
    );
    const backend = (name: string, port: string | number) => ({
      service: { name, port: typeof port === "number" ? { number: port } : { name: port } },
    });
    expect(metadata).toEqual({ name: "web", annotations: { rewrite: "/" } });
    expect(spec).toEqual({
      ingressClassName: "nginx",
      defaultBackend: backend("web", 80),
      rules: [
        {
          host: "a.io",
          http: {
            paths: [
              { path: "/", pathType: "Exact", backend: backend("web", "http") },
              { path: "/x", pathType: "Prefix", backend: backend("api", 80) },
              { path: "/y", pathType: "Exact", backend: backend("api", 80) },
            ],
          },
        },
        { host: "b.io", http: { paths: [{ path: "/", pathType: "Exact", backend: backend("web", 80) }] } },
        { http: { paths: [{ path: "/", pathType: "Exact", backend: backend("web", 80) }] } },
      ],
      tls: [{ hosts: ["a.io", "b.io"], secretName: "cert" }],
    });
    for (const rule of ["a.io", "a.io=web:80", "a.io/=web", "a.io/=web:80,tls,more"])
      expect(await dryRunOutput("ingress", "web", `--rule=${rule}`)).toStartWith(`error: rule ${rule} is invalid`);
    expect(await dryRunOutput("ingress", "web")).toContain("not enough information provided");
    expect(await dryRunOutput("ingress", "web", "--default-backend=web")).toContain("format servicename:serviceport");
  });

  test("a ResourceQuota gets its limits and scopes, and a PriorityClass gets its value", async () => {
    const { spec } = await dryRunOutput("quota", "small", "--hard=cpu=0.5,memory=1024Mi,pods=2", "--scopes=BestEffort");
    expect(spec).toEqual({ hard: { cpu: "500m", memory: "1Gi", pods: "2" }, scopes: ["BestEffort"] });
    expect(await dryRunOutput("quota", "small", "--hard=cpu")).toContain("Invalid argument syntax cpu");
    expect(await dryRunOutput("quota", "small", "--hard=cpu=much")).toContain('"much" is not a valid quantity for cpu');
    const expectedDefaults = { preemptionPolicy: "PreemptLowerPriority", value: 5 };
    expect(await dryRunOutput("pc", "high", "--value=5")).toMatchObject(expectedDefaults);
    const argv = ["--value=-1", "--global-default=true", "--description=all others", "--preemption-policy=Never"];
    const expected = { value: -1, globalDefault: true, description: "all others", preemptionPolicy: "Never" };
    expect(await dryRunOutput("priorityclass", "low", ...argv)).toMatchObject(expected);
    expect(await dryRunOutput("priorityclass", "low", "--value=high")).toContain("It must be a whole number");
  });
});

describe("patch", () => {
  const object = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "settings" }, data: { a: "1" } };
  const respond: Responder = ({ method, body }) =>
    method === "PATCH" ? { ...object, ...(Array.isArray(body) ? {} : (body as object)) } : object;

  test("sends the patch with the content type for --type", async () => {
    const strategic = await wherry(["patch", "cm", "settings", "-p", "data: {a: '2'}"], { respond });
    expect(strategic.out).toBe("configmap/settings patched\n");
    expect(strategic.requests[1]).toMatchObject({
      path: "/api/v1/namespaces/default/configmaps/settings?fieldManager=kubectl-patch",
      body: { data: { a: "2" } },
    });
    expect(strategic.requests[1]?.headers.get("content-type")).toBe("application/strategic-merge-patch+json");
    const files = { "/home/me/patch.json": '[{"op":"test","path":"/data/a","value":"1"}]' };
    const json = await wherry(["patch", "cm/settings", "--type=json", "--patch-file=patch.json"], { respond, files });
    expect(json.out).toBe("configmap/settings patched (no change)\n");
    expect(json.requests[1]?.headers.get("content-type")).toBe("application/json-patch+json");
  });

  test("--subresource patches a subresource, and --dry-run=client prints the patched object", async () => {
    const scale = { apiVersion: "autoscaling/v1", kind: "Scale", metadata: { name: "web" }, spec: { replicas: 1 } };
    const argv = ["patch", "deploy/web", "--subresource=scale", "--type=merge", "-p", '{"spec":{"replicas":2}}'];
    const { out, requests } = await wherry(argv, {
      respond: ({ method }) => (method === "GET" ? scale : { ...scale, spec: { replicas: 2 } }),
    });
    expect(out).toBe("scale.autoscaling/web patched\n");
    expect(requests[1]?.path).toStartWith("/apis/apps/v1/namespaces/default/deployments/web/scale?");
    const dryRunArgs = [
      "patch",
      "cm/settings",
      "-p",
      '{"data":{"b":"2"}}',
      "--dry-run=client",
      "-o",
      "jsonpath={.data.b}",
    ];
    const dryRunResult = await wherry(dryRunArgs, { respond });
    expect(dryRunResult.out).toBe("2");
    expect(dryRunResult.requests[1]?.path).toContain("dryRun=All");
  });

  test("--local applies each patch type to a file without contacting the server", async () => {
    const containers = "spec: {containers: [{name: web, image: nginx}]}";
    const files = { "/home/me/pod.yaml": `{apiVersion: v1, kind: Pod, metadata: {name: web}, ${containers}}` };
    const patchLocally = async (type: string, patch: string, ...argv: string[]) => {
      const { code, out, err, requests } = await wherry(
        ["patch", "--local", "-f", "pod.yaml", `--type=${type}`, "-p", patch, ...argv],
        { files },
      );
      expect(requests).toEqual([]);
      return [code, out || err];
    };
    const printImagesFlag = "-o=jsonpath={.metadata.namespace}{.spec.containers[*].image}";
    const sidecarPatch = '{"spec":{"containers":[{"name":"log","image":"busybox"}]}}';
    expect(await patchLocally("strategic", sidecarPatch, printImagesFlag)).toEqual([0, "busybox nginx"]);
    expect(await patchLocally("merge", sidecarPatch, printImagesFlag)).toEqual([0, "busybox"]);
    const replace = '[{"op":"replace","path":"/spec/containers/0/image","value":"nginx:2"}]';
    expect(await patchLocally("json", replace, printImagesFlag)).toEqual([0, "nginx:2"]);
    expect(await patchLocally("merge", '{"metadata":{"name":"web"}}')).toEqual([0, "pod/web patched (no change)\n"]);
    expect(await patchLocally("merge", "{}", "--dry-run=server")).toMatchObject([
      2,
      expect.stringContaining("did you mean"),
    ]);
    expect(await patchLocally("merge", "{}", "cm/x")).toMatchObject([
      2,
      expect.stringContaining("--local and server resources"),
    ]);
  });

  test("rejects a missing or invalid patch without contacting the server", async () => {
    const none = await wherry(["patch", "cm/settings"]);
    expect(none).toMatchObject({ code: 2, requests: [] });
    expect(none.err).toContain("must specify --patch or --patch-file");
    const broken = await wherry(["patch", "cm/settings", "-p", "{bad"]);
    expect(broken).toMatchObject({ code: 2, requests: [] });
    expect(broken.err).toContain('unable to parse "{bad"');
  });
});
