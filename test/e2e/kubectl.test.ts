/**
 * Runs the common kubectl commands on a node with Docker, with each kubectl of `testedReleases`. The output must
 * match that of Kubernetes.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { stockTool, testedReleases } from "../../scripts/stock_kubectl.ts";
import type { CommandResult } from "./support/command.ts";
import { eventually } from "./support/command.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";

setDefaultTimeout(120_000);

let host: DockerInNamespace;

beforeAll(async () => {
  host = await DockerInNamespace.create("kubectl");
  await host.startDocker();
  for (const image of ["busybox:latest", "nginx:latest"]) await host.importImage(image);
  await host.startNode();
}, 400_000);

afterAll(async () => {
  await host?.destroy();
}, 120_000);

for (const release of testedReleases())
  describe(`kubectl ${release}${release === "v30" ? " (slow)" : ""}`, () => {
    const namespace = `user-${release}`;
    const run = (args: readonly string[], input?: string, env?: Readonly<Record<string, string>>) =>
      host.client(stockTool("kubectl", release), ["--namespace", namespace, ...args], {
        ...(input === undefined ? {} : { input }),
        ...(env === undefined ? {} : { env }),
      });
    /** Runs a command line that must succeed, and returns its standard output. Single quotes group words. */
    const kubectl = async (line: string, input?: string): Promise<string> => {
      const { code, stdout, stderr } = await run(splitArguments(line), input);
      if (code !== 0) throw new Error(`kubectl ${line} exited with ${code}: ${stderr}${stdout}`);
      return stdout;
    };
    /** Runs a command line that must fail, and returns its standard error. */
    const errorOf = async (line: string, input?: string): Promise<string> => {
      const { code, stdout, stderr }: CommandResult = await run(splitArguments(line), input);
      expect(code, `kubectl ${line}: ${stdout}`).not.toBe(0);
      return stderr;
    };
    const manifest = (object: object) => JSON.stringify(object);
    const configMap = (name: string, data: object, metadata: object = {}) =>
      manifest({ apiVersion: "v1", kind: "ConfigMap", metadata: { name, ...metadata }, data });

    beforeAll(async () => {
      expect(await kubectl(`create namespace ${namespace}`)).toBe(`namespace/${namespace} created\n`);
    });

    test("top shows the usage of pods, containers and nodes, without metrics-server", async () => {
      const container = {
        name: "spin",
        image: "busybox:latest",
        imagePullPolicy: "IfNotPresent",
        command: ["sh", "-c", "while :; do :; done"],
        resources: { limits: { cpu: "200m", memory: "32Mi" } },
      };
      const metadata = { name: "busy", labels: { app: "busy" } };
      const spec = { containers: [container], terminationGracePeriodSeconds: 0 };
      await kubectl("apply -f -", manifest({ apiVersion: "v1", kind: "Pod", metadata, spec }));
      await kubectl("wait --for=condition=Ready pod/busy --timeout=60s");
      const usage = await eventually("the pod's usage", async () => {
        const line = await kubectl("top pod -l app=busy --containers --no-headers --sort-by=cpu");
        return /^busy +spin +(\d+)m +\d+Mi/.exec(line) ?? undefined;
      });
      // On a busy host the pod may get less CPU than its limit, but never more.
      expect(Number(usage[1])).toBeGreaterThan(0);
      expect(Number(usage[1])).toBeLessThan(250);
      expect(await kubectl("top node")).toMatch(/\S+ +\d+m +\d+% +\d+Mi +\d+%/);
      expect(await errorOf("top pod nobody")).toContain('pods "nobody" not found');
      await kubectl("delete pod busy");
    });

    test("shows the version, discovery, schemas and cluster info", async () => {
      expect(await kubectl("version")).toMatch(/Server Version: v1\.37\.\d+\+wherry/);
      expect(await kubectl("api-resources --api-group=apps")).toMatch(
        /deployments +deploy +apps\/v1 +true +Deployment/,
      );
      expect(await kubectl("api-versions")).toContain("apps/v1\n");
      expect(await kubectl("cluster-info")).toContain("control plane");
      expect(await kubectl("get --raw /readyz")).toBe("ok");
      expect(await kubectl("explain deployment.spec.replicas")).toContain("FIELD: replicas <integer>");
      expect(await kubectl("explain pod.spec --recursive")).toContain("terminationGracePeriodSeconds\t<integer>");
      expect(await kubectl("explain pod --output=plaintext-openapiv2")).toContain(
        "collection of containers that can run",
      );
      const dump = join(host.directory, `dump-${release}`);
      expect(await kubectl(`cluster-info dump --output-directory=${dump}`)).toBe(`Cluster info dumped to ${dump}\n`);
      expect(await readFile(join(dump, "nodes.json"), "utf8")).toContain('"name": "kubectl"');
    });

    test("creates objects with every generator", async () => {
      const lines: [string, string][] = [
        ["configmap settings --from-literal=colour=blue", "configmap/settings created"],
        ["secret generic login --from-literal=password=x", "secret/login created"],
        [
          "secret docker-registry pull --docker-server=r.example --docker-username=u --docker-password=p",
          "secret/pull created",
        ],
        ["deployment web --image=nginx --replicas=2 --port=80", "deployment.apps/web created"],
        ["job once --image=busybox -- true", "job.batch/once created"],
        ["cronjob nightly --image=busybox --schedule='0 3 * * *' -- true", "cronjob.batch/nightly created"],
        ["job tonight --from=cronjob/nightly", "job.batch/tonight created"],
        ["service clusterip inner --tcp=80:8080", "service/inner created"],
        ["service nodeport outer --tcp=80", "service/outer created"],
        ["service externalname away --external-name=example.com", "service/away created"],
        ["service loadbalancer front --tcp=80", "service/front created"],
        ["ingress site --rule=example.com/*=inner:80", "ingress.networking.k8s.io/site created"],
        ["poddisruptionbudget some --selector=app=web --min-available=1", "poddisruptionbudget.policy/some created"],
        ["quota much --hard=pods=100", "resourcequota/much created"],
        ["serviceaccount robot", "serviceaccount/robot created"],
        ["role reader --verb=get,list --resource=pods", "role.rbac.authorization.k8s.io/reader created"],
        [
          `rolebinding readers --role=reader --serviceaccount=${namespace}:robot`,
          "rolebinding.rbac.authorization.k8s.io/readers created",
        ],
        [
          `clusterrole watcher-${release} --verb=watch --resource=nodes`,
          `clusterrole.rbac.authorization.k8s.io/watcher-${release} created`,
        ],
        [
          `clusterrolebinding watchers-${release} --clusterrole=watcher-${release} --user=jane`,
          `clusterrolebinding.rbac.authorization.k8s.io/watchers-${release} created`,
        ],
        [`priorityclass high-${release} --value=1000`, `priorityclass.scheduling.k8s.io/high-${release} created`],
      ];
      const pki = join(host.directory, "data", "pki");
      lines.push([`secret tls page --cert=${pki}/apiserver.crt --key=${pki}/apiserver.key`, "secret/page created"]);
      for (const [line, expected] of lines) expect(await kubectl(`create ${line}`)).toBe(`${expected}\n`);
      expect((await kubectl("create token robot --duration=10m")).trim()).toMatch(/^[\w-]+\.[\w-]+\.[\w-]+$/);
      expect(await errorOf("create configmap settings")).toBe(
        'error: failed to create configmap: configmaps "settings" already exists\n',
      );
    });

    test("gets objects in every output format", async () => {
      await kubectl("rollout status deployment/web --timeout=60s");
      expect(await kubectl("get deployments")).toMatch(/^NAME +READY +UP-TO-DATE +AVAILABLE +AGE\nweb +2\/2 +2 +2 +/);
      expect(await kubectl("get deployment web -o wide")).toMatch(/nginx +nginx +app=web\n$/);
      expect(await kubectl("get cm settings -o jsonpath={.data.colour}")).toBe("blue");
      expect(await kubectl("get cm settings -o go-template={{.data.colour}}")).toBe("blue");
      expect(await kubectl("get cm settings -o custom-columns=C:.data.colour")).toBe("C\nblue\n");
      expect(JSON.parse(await kubectl("get cm settings -o json")).data).toEqual({ colour: "blue" });
      expect(await kubectl("get cm settings -o yaml")).toContain("\n  colour: blue\n");
      expect(await kubectl("get cm,sa -o name")).toContain("configmap/settings\n");
      expect(await kubectl("get all")).toContain("deployment.apps/web");
      expect(await kubectl("get sa robot")).toMatch(/^NAME +AGE\nrobot +/);
      expect(await kubectl("get deployment web --subresource=scale")).toMatch(
        /^NAME +DESIRED +AVAILABLE +AGE\nweb +2 +2 +/,
      );
      expect(await kubectl("get pods -A --field-selector=status.phase=Running")).toMatch(/^NAMESPACE +NAME/);
      expect(await kubectl("get pods -l app=web --show-labels")).toContain("app=web,pod-template-hash=");
      expect(await kubectl("get pods -L app")).toMatch(/APP\n/);
      const sorted = await kubectl("get services --sort-by=.metadata.name -o name --chunk-size=1");
      expect(sorted.trim().split("\n")).toEqual(["away", "front", "inner", "outer"].map((name) => `service/${name}`));
      expect(await errorOf("get pods nobody")).toBe('Error from server (NotFound): pods "nobody" not found\n');
      expect(await errorOf("get nothings")).toBe(`error: the server doesn't have a resource type "nothings"\n`);
    });

    test("watches", async () => {
      let isFinished = false;
      const watch = kubectl("get configmaps --watch-only --output-watch-events --request-timeout=2s").finally(() => {
        isFinished = true;
      });
      for (let beat = 0; !isFinished; beat += 1) await kubectl(`annotate configmap settings beat=${beat} --overwrite`);
      expect(await watch).toMatch(/^EVENT +NAME +DATA +AGE\nMODIFIED +settings +1 +/);
    });

    test("describes what it has created", async () => {
      const kinds = ["configmap", "secret", "deployment", "job", "cronjob", "service", "ingress", "pdb", "quota", "sa"];
      for (const kind of [...kinds, "role", "rolebinding", "pods"])
        expect(await kubectl(`describe ${kind}`), kind).toMatch(/^Name: /);
      // kubectl 1.37 omits events by default if it describes several objects.
      expect(await kubectl("describe pod -l app=web --show-events")).toContain("Successfully assigned");
      expect(await kubectl("describe node")).toMatch(/Allocated resources:/);
      expect(await kubectl(`describe namespace ${namespace}`)).toContain("Status:       Active");
    });

    test("applies client-side and server-side", async () => {
      const apply = (value: string, flags = "") => kubectl(`apply ${flags} -f -`, configMap("applied", { value }));
      expect(await apply("one")).toBe("configmap/applied created\n");
      expect(await apply("one")).toBe("configmap/applied unchanged\n");
      expect(await apply("two", "--dry-run=server")).toBe("configmap/applied configured (server dry run)\n");
      expect((await run(["diff", "-f", "-"], configMap("applied", { value: "two" }))).stdout).toContain(
        "+  value: two",
      );
      expect((await run(["diff", "--server-side", "-f", "-"], configMap("applied", { value: "two" }))).code).toBe(1);
      expect(await apply("two")).toBe("configmap/applied configured\n");
      const other = configMap("applied", { value: "three" });
      const conflict = await errorOf("apply --server-side --field-manager=other -f -", other);
      expect(conflict).toContain('conflict with "kubectl-client-side-apply" using v1: .data.value');
      expect(await kubectl("apply --server-side --field-manager=other --force-conflicts -f -", other)).toBe(
        "configmap/applied serverside-applied\n",
      );
      expect(
        await kubectl("get cm applied --show-managed-fields -o jsonpath={.metadata.managedFields[*].manager}"),
      ).toBe("other");
      expect(await apply("four", "--server-side --force-conflicts")).toBe("configmap/applied serverside-applied\n");
      const labels = { labels: { set: release } };
      // Kubernetes does not store an empty map. kubectl finds it missing from the stored object, so it sends the map
      // again on each apply.
      expect(await kubectl("apply -f -", configMap("pruned", {}, labels))).toBe("configmap/pruned created\n");
      expect(await kubectl("apply -f -", configMap("pruned", {}, labels))).toBe("configmap/pruned configured\n");
      await kubectl("apply -f -", configMap("kept", { a: "b" }, labels));
      const prune = `apply --prune -l set=${release} --prune-allowlist=core/v1/ConfigMap -f -`;
      expect(await kubectl(prune, configMap("kept", { a: "b" }, labels))).toBe(
        "configmap/kept unchanged\nconfigmap/pruned pruned\n",
      );
    });

    test("prunes objects that were removed from an ApplySet", async () => {
      const apply = async (...names: string[]) => {
        const set = ["apply", "--server-side", "--prune", "--applyset=fleet", "-f", "-"];
        const { stdout, stderr } = await run(set, names.map((name) => configMap(name, {})).join(""), {
          KUBECTL_APPLYSET: "true",
        });
        return stdout + stderr;
      };
      expect(await apply("first", "second")).toContain("configmap/second serverside-applied\n");
      expect(await apply("first")).toBe("configmap/first serverside-applied\nconfigmap/second pruned\n");
    });

    test("edits, patches, replaces, labels, annotates", async () => {
      const edited = await run(["edit", "configmap", "settings"], undefined, { KUBE_EDITOR: "sed -i s/blue/green/" });
      expect(edited.stdout).toBe("configmap/settings edited\n");
      const patches: [string, string][] = [
        ["strategic", '{"data":{"a":"1"}}'],
        ["merge", '{"data":{"b":"2"}}'],
        ["json", '[{"op":"remove","path":"/data/a"}]'],
      ];
      for (const [type, patch] of patches)
        expect((await run(["patch", "cm", "settings", `--type=${type}`, "-p", patch])).stdout).toBe(
          "configmap/settings patched\n",
        );
      expect(JSON.parse(await kubectl("get cm settings -o jsonpath={.data}"))).toEqual({ b: "2", colour: "green" });
      const status = [
        "patch",
        "deployment",
        "web",
        "--subresource=status",
        "--type=merge",
        "-p",
        '{"spec":{"replicas":9}}',
      ];
      expect((await run(status)).stdout).toBe("deployment.apps/web patched (no change)\n");
      expect(await kubectl("label cm settings tier=one")).toBe("configmap/settings labeled\n");
      expect(await errorOf("label cm settings tier=two")).toContain("--overwrite is false");
      expect(await kubectl("annotate cm settings note=x")).toBe("configmap/settings annotated\n");
      const replaced = configMap("settings", { colour: "red" });
      expect(await kubectl("replace -f -", replaced)).toBe("configmap/settings replaced\n");
      const forced = await kubectl("replace --force -f -", replaced);
      expect(forced).toMatch(/^configmap "settings" deleted.*\nconfigmap\/settings replaced\n$/);
      const unknown = manifest({ apiVersion: "v1", kind: "ConfigMap", metadata: { name: "x" }, dada: {} });
      expect(await errorOf("create -f -", unknown)).toContain('unknown field "dada"');
    });

    test("changes a Deployment and follows its rollouts", async () => {
      expect(await kubectl("scale deployment web --replicas=3")).toBe("deployment.apps/web scaled\n");
      expect(await errorOf("scale deployment web --current-replicas=7 --replicas=1")).toContain(
        "Expected replicas to be 7",
      );
      expect(await kubectl("set env deployment/web MODE=fast")).toBe("deployment.apps/web env updated\n");
      expect(await kubectl("set resources deployment web --requests=cpu=10m")).toContain(
        "resource requirements updated",
      );
      expect(await kubectl("set image deployment/web nginx=nginx:latest")).toBe("deployment.apps/web image updated\n");
      expect(await kubectl("set serviceaccount deployment web robot")).toContain("serviceaccount updated");
      expect(await kubectl("set subject rolebinding readers --user=jim")).toContain("subjects updated");
      expect(await kubectl("set selector service inner app=web")).toBe("service/inner selector updated\n");
      expect(await kubectl("rollout restart deployment/web")).toBe("deployment.apps/web restarted\n");
      expect(await kubectl("rollout status deployment/web --timeout=90s")).toContain("successfully rolled out");
      expect(await kubectl("rollout history deployment/web")).toMatch(
        /^deployment.apps\/web \nREVISION +CHANGE-CAUSE\n/,
      );
      expect(await kubectl("rollout history deployment/web --revision=2")).toContain("MODE:\tfast");
      expect(await errorOf("rollout undo deployment/web --to-revision=99")).toContain(
        "unable to find specified revision",
      );
      expect(await kubectl("rollout undo deployment/web")).toBe("deployment.apps/web rolled back\n");
      expect(await kubectl("rollout pause deployment/web")).toBe("deployment.apps/web paused\n");
      expect(await kubectl("rollout resume deployment/web")).toBe("deployment.apps/web resumed\n");
      expect(await kubectl("autoscale deployment web --max=4 --cpu-percent=80")).toBe(
        "horizontalpodautoscaler.autoscaling/web autoscaled\n",
      );
      expect(await kubectl("expose deployment web --port=80 --name=page")).toBe("service/page exposed\n");
    });

    test("runs, attaches to, debugs and reads the logs of pods", async () => {
      expect(await kubectl("run shell --image=busybox -- sh -c 'echo ahoy; sleep 3600'")).toBe("pod/shell created\n");
      expect(await kubectl("wait --for=condition=Ready pod/shell --timeout=60s")).toBe("pod/shell condition met\n");
      await eventually("the log", async () => (await kubectl("logs shell")) === "ahoy\n");
      expect(await kubectl("logs -l run=shell --all-containers --prefix --tail=1 --since=1h")).toBe(
        "[pod/shell/shell] ahoy\n",
      );
      expect(await errorOf("logs shell --previous")).toContain(
        'previous terminated container "shell" in pod "shell" not found',
      );
      expect(await kubectl("exec -i shell -- cat", "back")).toBe("back");
      expect((await run(["exec", "shell", "--", "sh", "-c", "exit 3"])).code).toBe(3);
      const once = await kubectl("run once --image=busybox --restart=Never --rm -i --quiet -- cat", "through\n");
      expect(once).toContain("through\n");
      const debug = await kubectl("debug shell -i --quiet --image=busybox --target=shell -- sh -c 'sleep 1; ps'");
      expect(debug).toContain("sleep 3600");
      expect(await kubectl("events --for pod/shell --types=Normal")).toMatch(
        /Started +Pod\/shell +Container started\n/,
      );
      await kubectl("debug shell --copy-to=twin --image=busybox --share-processes -- sleep 3600");
      expect(await kubectl("get pod twin -o jsonpath={.spec.shareProcessNamespace}")).toBe("true");
      // The command waits for input, because output written before kubectl attaches appears only in the log.
      const debugNode = "debug node/kubectl -i --quiet --image=busybox -- sh -c 'read line; ls /host'";
      expect(await kubectl(debugNode, "\n")).toMatch(/^etc$/m);
      const file = join(host.directory, `${release}.txt`);
      await writeFile(file, "cargo");
      await kubectl(`cp ${file} shell:/tmp/cargo`);
      await kubectl(`cp shell:/tmp/cargo ${file}.back`);
      expect(await readFile(`${file}.back`, "utf8")).toBe("cargo");
    });

    test("waits for conditions, fields, creation and deletion", async () => {
      expect(await kubectl("wait --for=jsonpath={.status.phase}=Running pod/shell")).toBe("pod/shell condition met\n");
      expect(await errorOf("wait --for=condition=Nonsense pod/shell --timeout=1s")).toContain("timed out waiting");
      if (release !== "v30") {
        const created = kubectl("wait --for=create configmap/late --timeout=30s");
        await kubectl("create configmap late");
        expect(await created).toBe("configmap/late condition met\n");
      }
      const deleted = kubectl("wait --for=delete pod/shell --timeout=60s");
      expect(await kubectl("delete pod shell --now")).toMatch(/^pod "shell" deleted/);
      await deleted;
    });

    test("checks permissions with auth can-i and impersonation", async () => {
      expect(await kubectl("auth can-i create deployments")).toBe("yes\n");
      expect(await kubectl("auth can-i --list")).toMatch(/\*\.\* +\[\] +\[\] +\[\*\]/);
      expect(await kubectl("auth whoami")).toContain("system:masters");
      const robot = `--as=system:serviceaccount:${namespace}:robot`;
      expect(await kubectl(`auth can-i list pods ${robot}`)).toBe("yes\n");
      expect((await run(["auth", "can-i", "delete", "pods", robot])).stdout).toBe("no\n");
      expect(await errorOf(`get secrets ${robot}`)).toBe(
        `Error from server (Forbidden): secrets is forbidden: User "system:serviceaccount:${namespace}:robot" cannot list resource "secrets" in API group "" in the namespace "${namespace}"\n`,
      );
    });

    test("approves and denies certificates, and reconciles roles", async () => {
      const request = (await readFile(join(import.meta.dirname, "..", "fixtures", "jane.csr"))).toString("base64");
      const spec = { request, signerName: "kubernetes.io/kube-apiserver-client", usages: ["client auth"] };
      for (const [verb, past, condition] of [
        ["approve", "approved", "Approved,Issued"],
        ["deny", "denied", "Denied"],
      ]) {
        const name = `${verb}-${release}`;
        const kind = { apiVersion: "certificates.k8s.io/v1", kind: "CertificateSigningRequest" };
        await kubectl("create -f -", manifest({ ...kind, metadata: { name }, spec }));
        expect(await kubectl(`certificate ${verb} ${name}`)).toBe(
          `certificatesigningrequest.certificates.k8s.io/${name} ${past}\n`,
        );
        await eventually(`${name} to be ${condition}`, async () =>
          (await kubectl(`get csr ${name}`)).trimEnd().endsWith(` ${condition}`),
        );
      }
      const rules = [{ apiGroups: [""], resources: ["pods"], verbs: ["get"] }];
      const role = manifest({
        apiVersion: "rbac.authorization.k8s.io/v1",
        kind: "Role",
        metadata: { namespace, name: "got" },
        rules,
      });
      expect(await kubectl("auth reconcile -f -", role)).toContain("role.rbac.authorization.k8s.io/got reconciled\n");
    });

    test("cordons, taints and drains nodes", async () => {
      expect(await kubectl("cordon kubectl")).toBe("node/kubectl cordoned\n");
      expect(await kubectl("get nodes")).toContain("Ready,SchedulingDisabled");
      expect(await kubectl("uncordon kubectl")).toBe("node/kubectl uncordoned\n");
      expect(await kubectl("taint node kubectl tide=high:PreferNoSchedule")).toBe("node/kubectl tainted\n");
      expect(await kubectl("taint node kubectl tide-")).toBe("node/kubectl untainted\n");
      const drained = await kubectl(
        `drain kubectl --ignore-daemonsets --force --delete-emptydir-data --pod-selector=app=web --disable-eviction --grace-period=1`,
      );
      expect(drained).toContain("node/kubectl drained");
      await kubectl("uncordon kubectl");
    });

    test("applies a kustomization", async () => {
      const directory = join(host.directory, `kustomize-${release}`);
      await mkdir(directory);
      await writeFile(join(directory, "kustomization.yaml"), "namePrefix: my-\nresources: [one.yaml]\n");
      await writeFile(join(directory, "one.yaml"), configMap("one", { a: "b" }));
      expect(await kubectl(`apply -k ${directory}`)).toBe("configmap/my-one created\n");
      expect(await kubectl(`delete -k ${directory}`)).toMatch(/^configmap "my-one" deleted/);
    });

    test("deletes by name and with --all, and deletes a namespace with its contents", async () => {
      expect(await kubectl("delete deployment web --cascade=foreground")).toMatch(/^deployment.apps "web" deleted/);
      expect(await kubectl("get pods -l app=web -o name")).toBe("");
      expect(await kubectl("delete cm settings kept")).toMatch(
        /^configmap "settings" deleted.*\nconfigmap "kept" deleted/,
      );
      expect(await kubectl("delete services --all")).toContain('service "inner" deleted');
      expect(await kubectl(`delete namespace ${namespace}`)).toBe(`namespace "${namespace}" deleted\n`);
      expect(await errorOf(`get namespace ${namespace}`)).toContain("not found");
    });
  });

test("kubectl proxy forwards requests", async () => {
  const proxy = host.startKubectl("proxy", "--port=18001");
  try {
    await eventually("a response", async () =>
      (await host.inside("curl", "-s", "http://127.0.0.1:18001/api/v1/nodes/kubectl")).includes('"kind":"Node"'),
    );
  } finally {
    proxy.kill();
  }
});

test("pods that exceed an emptyDir or ephemeral-storage limit are evicted", async () => {
  const run = async (...args: readonly string[]) => {
    const { code, stdout, stderr } = await host.client(stockTool("kubectl", "v35"), args);
    if (code !== 0) throw new Error(`kubectl ${args.join(" ")}: ${stderr}`);
    return stdout;
  };
  const writer = (name: string, path: string, spec: object, container: object) => ({
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name },
    spec: {
      ...spec,
      containers: [
        {
          name: "main",
          image: "busybox:latest",
          imagePullPolicy: "IfNotPresent",
          command: ["sh", "-c", `dd if=/dev/zero of=${path} bs=1M count=20; sleep 1000`],
          ...container,
        },
      ],
    },
  });
  const volumes = [{ name: "cache", emptyDir: { sizeLimit: "5Mi" } }];
  const items = [
    writer("in-volume", "/cache/x", { volumes }, { volumeMounts: [{ name: "cache", mountPath: "/cache" }] }),
    writer("in-layer", "/x", {}, { resources: { limits: { "ephemeral-storage": "5Mi" } } }),
  ];
  const input = JSON.stringify({ apiVersion: "v1", kind: "List", items });
  const applied = await host.client(stockTool("kubectl", "v35"), ["apply", "-f", "-"], { input });
  expect(applied.code, applied.stderr).toBe(0);
  await run("wait", "--for=jsonpath={.status.reason}=Evicted", "pod/in-volume", "pod/in-layer", "--timeout=100s");
  const messages = await run("get", "pods", "in-volume", "in-layer", "-o", "jsonpath={.items[*].status.message}");
  expect(messages).toContain('Usage of EmptyDir volume "cache" exceeds the limit "5Mi". ');
  expect(messages).toContain("Pod ephemeral local storage usage exceeds the total limit of containers 5Mi. ");
  await run("delete", "pod", "in-volume", "in-layer", "--now");
});

/** Splits a command line like a shell, but supports only single quotes. */
function splitArguments(line: string): string[] {
  return [...line.matchAll(/(?:'[^']*'|[^\s'])+/g)].map(([word]) => word.replaceAll("'", ""));
}
