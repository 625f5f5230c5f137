import { expect, test } from "bun:test";
import { lastAppliedAnnotation } from "../../../apps/model/patch/last_applied.ts";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const respond: Responder = ({ method, body }) =>
  method === "POST" ? body : { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "x" }, spec: {} };
const input = ["web", "db"]
  .map((app) => JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name: app, labels: { app } } }))
  .join("\n---\n");

async function runAndGetPosts(line: string) {
  const { code, err, requests } = await wherry(line.split(" "), { respond, input });
  expect({ code, err }).toEqual({ code: 0, err: "" });
  return requests.filter(({ method }) => method === "POST");
}

test.each([
  "create -f -",
  "create clusterrole x --verb=get --resource=pods",
  "create clusterrolebinding x --clusterrole=x",
  "create configmap x",
  "create cronjob x --image=x --schedule=@daily",
  "create deployment x --image=x",
  "create ingress x --rule=x/=x:80",
  "create job x --image=x",
  "create namespace x",
  "create poddisruptionbudget x --selector=a=b --min-available=1",
  "create priorityclass x --value=1",
  "create quota x --hard=pods=1",
  "create role x --verb=get --resource=pods",
  "create rolebinding x --role=x",
  "create secret docker-registry x --docker-username=x --docker-password=x",
  "create secret generic x",
  "create service clusterip x --tcp=80",
  "create service externalname x --external-name=x",
  "create service loadbalancer x --tcp=80",
  "create service nodeport x --tcp=80",
  "create serviceaccount x",
  "autoscale deployment x --max=2",
])("%s writes the last-applied annotation only with --save-config", async (line) => {
  expect(JSON.stringify(await runAndGetPosts(line))).not.toContain(lastAppliedAnnotation);
  expect(JSON.stringify(await runAndGetPosts(`${line} --save-config`))).toContain(lastAppliedAnnotation);
});

test("create -l creates only matching objects, and sends --field-manager", async () => {
  expect(await runAndGetPosts("create -f - -l app=db --field-manager=ci")).toMatchObject([
    { path: expect.stringContaining("fieldManager=ci&"), body: { metadata: { name: "db" } } },
  ]);
});

test("create deployment -r sets the replicas", async () => {
  expect(await runAndGetPosts("create deployment x --image=x -r 3")).toMatchObject([
    { body: { spec: { replicas: 3 } } },
  ]);
});

test("create service loadbalancer creates a LoadBalancer Service", async () => {
  const spec = { type: "LoadBalancer", selector: { app: "x" }, ports: [{ port: 8080, targetPort: 80 }] };
  expect(await runAndGetPosts("create service loadbalancer x --tcp=8080:80")).toMatchObject([{ body: { spec } }]);
});

test("run --overrides merges a JSON object into the pod, and rejects invalid overrides", async () => {
  const spec = { nodeName: "n1", containers: [{ image: "x" }] };
  const overrides = '{"apiVersion":"v1","spec":{"nodeName":"n1"}}';
  expect(await runAndGetPosts(`run x --image=x --overrides=${overrides}`)).toMatchObject([
    { body: { kind: "Pod", spec } },
  ]);
  for (const invalid of ["{", "[]", '{"metadata":{"name":"y"}}'])
    expect(await wherry(["run", "x", "--image=x", "--overrides", invalid])).toMatchObject({ code: 2, requests: [] });
});
