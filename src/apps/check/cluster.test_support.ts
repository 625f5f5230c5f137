/**
 * An in-memory fake API server for testing the deploy planner. It executes plans instantly, without controllers or
 * pods. A "record" is the ConfigMap that lists a deployed app's objects, and a "hazard" is a risky change that the user
 * must confirm.
 */

import type { ApiRequest, RestClient } from "../../client/rest/api_connection.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, anyObject } from "../../client/rest/object.ts";
import { realClock } from "../../env/real/clock.ts";
import { matchesLabels, parseLabelSelector } from "../../kinds/meta/label_selector.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { fieldOf } from "../../lib/record.ts";
import { composeProjectLabel, imageVolumeKey } from "../../wherry_api/deploy/compose_label.ts";
import { projectToObjects } from "../compose/objects.ts";
import { readProject } from "../compose/project/project.ts";
import type { BuiltImages } from "../compose/service/context.ts";
import { findEarlierChoices } from "../load/project/earlier_choices.ts";
import { readResultOf } from "../load/read/convert.ts";
import { readInThisProcess, resolveBundle } from "../load/resolve_bundle.ts";
import type { Bundle } from "../model/bundle.ts";
import { keyOf } from "../model/objects/manifest.ts";
import { lastAppliedAnnotation, withLastApplied } from "../model/patch/last_applied.ts";
import { appliedByAnnotationToAdd } from "../model/record/membership.ts";
import { writeRecord } from "../model/record/store.ts";
import { withFailoverMark } from "../model/settings/failover_mark.ts";
import { withSyncWritesMark } from "../model/settings/sync_writes_mark.ts";
import { planDeploy } from "../plan/deploy.ts";
import type { Plan, PlanOptions } from "../plan/facts/plan.ts";
import { manualAnnotationsOf } from "../plan/facts/restricted_routes.ts";
import { observe } from "./observe/observe.ts";

/** One version of an app's Compose file or manifests, with the options to deploy it with. */
export interface AppVersion extends PlanOptions {
  /** A Compose file's `services`. */
  readonly services?: string;
  readonly volumes?: string;
  readonly networks?: string;
  readonly images?: BuiltImages;
  /** The domain, as with `--host`. */
  readonly host?: string;
  readonly failover?: boolean;
  readonly syncWrites?: boolean;
  readonly manifests?: readonly string[];
  readonly name?: string;
  readonly namespace?: string;
  /** The node on which the deploy command runs. By default it runs outside the cluster, as on a laptop. */
  readonly node?: string;
  readonly directory?: string;
  /** File contents by path in the project. The content "tooLarge" stands for a file that is too large to copy. */
  readonly files?: Readonly<Record<string, string>>;
  readonly environment?: Readonly<Record<string, string>>;
  /** The name of the Git source that deploys this version (default: a user deploys it). */
  readonly source?: string | undefined;
}

export class Cluster {
  readonly objects = new Map<string, AnyObject>();
  readonly requests: ApiRequest[] = [];
  isForbidden = (_: ApiRequest) => false;
  readonly clock = realClock;
  #lastUid = 0;

  readonly api: RestClient = {
    server: "",
    stream: () => Promise.reject(new Error("no streams")),
    json: async (request) => {
      const { method, path, query = [], body } = request;
      this.requests.push(request);
      if (this.isForbidden(request)) throw new StatusError(403, "Forbidden", path);
      if (method === "POST") return this.put(`${path}/${anyObject(body).metadata?.name}`, anyObject(body));
      if (method === "PUT") return this.put(path, anyObject(body));
      // Only list requests have a `limit` parameter.
      if (!query.some(([name]) => name === "limit"))
        return this.objects.get(path) ?? Promise.reject(new StatusError(404, "NotFound", path));
      const selector = parseLabelSelector(query.find(([name]) => name === "labelSelector")?.[1] ?? "");
      const items = [...this.objects].filter(([key, { metadata }]) => {
        const collectionPath = key.slice(0, key.lastIndexOf("/"));
        const isListed = [collectionPath, collectionPath.replace(/\/namespaces\/[^/]+/, "")].includes(path);
        return isListed && matchesLabels(selector, metadata?.labels ?? {});
      });
      return { items: items.map(([, object]) => object) };
    },
  };

  put(path: string, object: AnyObject, manager?: string): AnyObject {
    const fieldsV1 = { "f:metadata": { "f:annotations": { [`f:${lastAppliedAnnotation}`]: {} } } };
    const metadata = {
      ...object.metadata,
      namespace: /\/namespaces\/([^/]+)\//.exec(path)?.[1],
      uid: this.objects.get(path)?.metadata?.uid ?? `uid-${++this.#lastUid}`,
      managedFields: manager === undefined ? [] : [{ manager, operation: "Update", fieldsV1 }],
    };
    this.objects.set(path, { ...object, metadata });
    return { ...object, metadata };
  }

  remove(pattern: RegExp): void {
    for (const path of this.objects.keys()) if (pattern.test(path)) this.objects.delete(path);
  }

  /** Simulates `compose down`: deletes workloads, networking objects and Secrets, but not PVCs. */
  composeDown = () =>
    this.remove(/(?<!kube-system)\/(deployments|daemonsets|jobs|services|ingresses|networkpolicies|secrets)\//);
  /** Removes the deployment records, as if everything had been deployed by an older Wherry release that wrote none. */
  dropRecords = () => this.remove(/\/configmaps\/wherry-/);

  /** Gives every object a new UID, as a restore from a backup does. */
  renewUids(): void {
    for (const [path, object] of this.objects)
      this.objects.set(path, { ...object, metadata: { ...object.metadata, uid: `uid-${++this.#lastUid}` } });
  }

  /** Adds the PVC that a node would create for a VOLUME path in the service's Dockerfile. */
  addImageVolume(service: string, path: string): void {
    const volume = { namespace: "shop", project: "shop", service, path, slot: "a", node: "n1", dockerVolume: "v" };
    const labels = { [composeProjectLabel]: "shop", [imageVolumeKey]: "true" };
    const metadata = { name: `${service}.image`, labels, annotations: { [imageVolumeKey]: JSON.stringify(volume) } };
    this.put(`/api/v1/namespaces/shop/persistentvolumeclaims/${metadata.name}`, { metadata });
  }

  async bundle(version: AppVersion): Promise<Bundle> {
    const { source, name = "shop" } = version;
    const bundle = version.manifests
      ? { ...(await this.#manifestBundleOf(version)), name }
      : await composeBundleOf(this.api, version);
    return { ...bundle, owner: source === undefined ? undefined : { type: "source", name: source } };
  }

  async plan(version: AppVersion, existingBundle?: Bundle): Promise<Plan> {
    const bundle = existingBundle ?? (await this.bundle(version));
    return planDeploy(await observe(this.api, bundle, version), bundle, version);
  }

  /** Plans the version and executes the plan, ignoring its hazards. */
  async deploy(version: AppVersion, bundle?: Bundle): Promise<Plan> {
    const plan = await this.plan(version, bundle);
    const { source } = version;

    const uids = new Map<string, string | undefined>();
    for (const step of plan.steps) {
      const { kind, namespace, name, object } = "target" in step ? step.target : step.manifest;
      const path = resourcePath(kind, namespace, name);
      if (step.type === "delete") this.objects.delete(path);
      if (step.type !== "apply") continue;
      const status = fieldOf(object, "spec", "type") === "LoadBalancer" ? { loadBalancer: { ingress: [{}] } } : {};
      const applied = withLastApplied(object);
      const live = this.objects.get(path);
      const annotations = {
        ...Object.fromEntries(
          Object.entries(manualAnnotationsOf(live)).filter(([key]) => key.startsWith("wherry.io/")),
        ),
        ...step.manifest.addedAnnotations,
        ...applied.metadata?.annotations,
        ...appliedByAnnotationToAdd(plan.record?.id, step.manifest, live),
      };
      const stored = this.put(
        path,
        { ...applied, metadata: { ...applied.metadata, annotations }, status },
        source ? "ann (Git)" : "ann (console)",
      );
      uids.set(keyOf({ apiVersion: kind.apiVersion, kind: kind.kind, namespace, name }), stored.metadata?.uid);
    }
    const objects = plan.record?.objects.map((one) => ({ ...one, uid: uids.get(keyOf(one)) ?? one.uid })) ?? [];
    if (source !== undefined && plan.record !== undefined) {
      const { type, name, namespace } = plan.record.id;
      const definition = JSON.stringify({ namespace, project: type === "compose" ? name : undefined });
      const secret = {
        metadata: { name: `wherry-source-${source}` },
        stringData: { definition, status: JSON.stringify({ objects }) },
      };
      this.put(`/api/v1/namespaces/kube-system/secrets/${secret.metadata.name}`, secret);
    }
    if (plan.record !== undefined) await writeRecord(this.api, { ...plan.record, objects });
    return { ...plan, record: plan.record && { ...plan.record, objects } };
  }

  async #manifestBundleOf({ manifests = [], namespace = "shop" }: AppVersion): Promise<Bundle> {
    const files = new Map([["app.yaml", { bytes: Buffer.from(manifests.join("\n---\n")) }]]);
    return resolveBundle(this.api, await readInThisProcess({ files, namespace }), namespace);
  }
}

async function composeBundleOf(api: RestClient, version: AppVersion): Promise<Bundle> {
  const { name = "shop", namespace = "shop", directory = "/app", files = {}, environment = {}, node } = version;
  const { services, volumes = "data: {}", networks = "" } = version;
  const text = `name: ${name}\nservices: {${services}}\nvolumes: {${volumes}}\nnetworks: {${networks}}`;
  const reader = { readText: async (path: string) => files[path.slice(directory.length + 1)] };
  const read = async (path: string) => {
    const wanted = path.slice(directory.length + 1);
    const found = Object.entries(files).filter(([file]) => `${file}/`.startsWith(`${wanted}/`));
    const copies = found.map(([file, content]) => ({
      path: file.slice(wanted.length + 1),
      mode: 0o644,
      bytes: Buffer.from(content),
    }));
    if (found.length === 0) return undefined;
    const isLarge = found.some(([, content]) => content === "tooLarge");
    return { kind: wanted in files ? "file" : "directory", files: isLarge ? "tooLarge" : copies } as const;
  };
  const parsed = await readProject([{ path: `${directory}/compose.yaml`, text }], {
    environment,
    profiles: [],
    files: reader,
  });
  const effects = { files: reader, directories: { nodeName: async () => node, read } };
  const guessed = await projectToObjects(parsed, effects, { ...version, failsOver: version.failover });
  const earlier = await findEarlierChoices(api, async () => ({ name, namespace }), guessed);
  const converted =
    earlier === undefined
      ? guessed
      : await projectToObjects(parsed, effects, { ...version, earlier, failsOver: version.failover });
  const objects = converted.objects.map((one) =>
    withSyncWritesMark(withFailoverMark(one, version.failover === true), version.syncWrites === true),
  );
  return resolveBundle(api, readResultOf(parsed, { ...converted, objects }, "compose.yaml"), namespace);
}

/** One step of a test scenario: a version to deploy, or a function that changes the cluster. */
export type ScenarioStep = AppVersion | ((cluster: Cluster) => void);
export const composeDown: ScenarioStep = (cluster) => cluster.composeDown();
export const restoreFromBackup: ScenarioStep = (cluster) => cluster.renewUids();
export const dropDeploymentRecords: ScenarioStep = (cluster) => cluster.dropRecords();

/** Runs the steps of `scenario` in order, and returns the plan of the last deploy. */
export async function planAfter(scenario: readonly ScenarioStep[], cluster = new Cluster()): Promise<Plan> {
  let plan: Plan | undefined;
  for (const step of scenario)
    if (typeof step === "function") step(cluster);
    else plan = await cluster.deploy(step);
  if (plan === undefined) throw new Error("the history has no deploy");
  return plan;
}

/** A test case: its title, its steps, and the hazard IDs expected for the last deploy. */
export type HazardTestCase = readonly [string, readonly ScenarioStep[], readonly string[]];

export const hazardsAfter = async (scenario: readonly ScenarioStep[]): Promise<string[]> =>
  (await planAfter(scenario)).hazards.map(({ id }) => id);

export const service = (name: string, extraFields = "", image = "app:1"): string =>
  `${name}: {image: "${image}", ${extraFields}}`;
export const serviceWithVolumes = (name: string, ...volumes: string[]): string =>
  service(name, `volumes: ${JSON.stringify(volumes)}`);

export const workload = (name: string, container = "", pod = "", label = name): string =>
  `{apiVersion: apps/v1, kind: Deployment, metadata: {name: ${name}}, spec: {template: {metadata: {labels: {app: ${label}}}, spec: {containers: [{name: main, image: "app:1", ${container}}], ${pod}}}}}`;
export const workloadWithPvc = (name: string, claim: string): string =>
  workload(
    name,
    "volumeMounts: [{name: v, mountPath: /data}]",
    `volumes: [{name: v, persistentVolumeClaim: {claimName: ${claim}}}]`,
  );
export const claim = (name: string): string =>
  `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: ${name}}}`;
export const secret = (values: string): string =>
  `{apiVersion: v1, kind: Secret, metadata: {name: keys}, stringData: {${values}}}`;
