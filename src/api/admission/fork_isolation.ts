import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { failoverAfterAnnotation, replicatedDriver } from "../../kinds/storage/failover_setting.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { fieldOf, isRecord, listAt } from "../../lib/record.ts";
import { updatesAnnotation } from "../../wherry_api/deploy/updates.ts";
import { type Fork, forkAnnotation, forkOf, forkOfLabel, isFork } from "../../wherry_api/storage/fork.ts";
import { egressProblem } from "../../wherry_api/storage/fork_egress.ts";
import { canRunForks, forbiddenInFork, forkPriority } from "../../wherry_api/storage/fork_rules.ts";
import { copyOfAnnotation } from "../../wherry_api/storage/namespace_copy.ts";
import { builtInReplicatedClass } from "../../wherry_api/storage/replicated_classes.ts";
import type { Authorizer } from "../authorization.ts";
import { type ApiObject, equalJson } from "../registry/object.ts";
import { objectKey } from "../registry/storage/keys.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import type { WatchedObjects } from "../registry/watch/watched_objects.ts";
import { type AdmissionPlugin, type AdmissionRequest, admissionForbidden } from "./admission.ts";
import { specOfNewPod } from "./new_pod.ts";

export interface ForkAdmissionOptions {
  readonly storage: ObjectStorage;
  readonly authorizer: Authorizer;
  readonly namespaces: WatchedObjects;
  readonly storageClasses: WatchedObjects;
}

type Step = void | Promise<void>;

const resourceOf = ({ kind }: AdmissionRequest) => `${kind.plural}.${kind.group}`;
const claimRefOf = (volume: unknown) => fieldOf(volume, "spec", "claimRef");
const claimNamespaceOf = (volume: unknown) => fieldOf(claimRefOf(volume), "namespace");

/** Sets the label, or removes it if `origin` is undefined. */
function setMark({ metadata }: ApiObject, origin: string | undefined): void {
  if (origin !== undefined) metadata.labels = { ...metadata.labels, [forkOfLabel]: origin };
  else delete metadata.labels?.[forkOfLabel];
}

/** A pull moves the node's tag, which production uses too. A rehearsal pulls what production is about to pull. */
function pullOnlyMissingImages({ spec }: ApiObject, { purpose }: Fork): void {
  if (purpose === "rehearsal") return;
  const restrict = (fields: unknown, key: string) => {
    if (isRecord(fields) && fields[key] === "Always") fields[key] = "IfNotPresent";
  };
  for (const list of ["containers", "initContainers", "ephemeralContainers"])
    for (const container of listAt(spec, list)) restrict(container, "imagePullPolicy");
  for (const volume of listAt(spec, "volumes")) restrict(fieldOf(volume, "image"), "pullPolicy");
}

/**
 * Keeps a fork from acting as production. It also copies the mark to the fork's pods and volumes, and keeps it off all
 * others, so that a node can trust the label without reading the Namespace. See DESIGN.md.
 */
export class ForkAdmission implements AdmissionPlugin {
  readonly name = "ForkIsolation";
  readonly #options: ForkAdmissionOptions;

  constructor(options: ForkAdmissionOptions) {
    this.#options = options;
  }

  mutate(request: AdmissionRequest): Step {
    const { object, old, namespace, objectKind } = request;
    if (object === undefined || objectKind !== undefined) return;
    const oldMark = old?.metadata.labels?.[forkOfLabel];
    switch (resourceOf(request)) {
      case "namespaces.": {
        const { metadata } = object;
        const origin = metadata.labels?.[forkOfLabel];
        // DNS keeps a copy off the original's networks.
        if (origin !== undefined) metadata.annotations = { [copyOfAnnotation]: origin, ...metadata.annotations };
        return;
      }
      case "pods.":
        if (old !== undefined) {
          setMark(object, oldMark);
          if (oldMark === undefined || request.subresource === "status") return;
          return this.#ifFork(namespace, (fork) => pullOnlyMissingImages(object, fork));
        }
        setMark(object, undefined);
        return this.#ifFork(namespace, (fork) => {
          setMark(object, fork.origin);
          pullOnlyMissingImages(object, fork);
          const spec = specOfNewPod(request);
          delete spec?.priorityClassName;
          Object.assign(spec ?? {}, { priority: forkPriority, preemptionPolicy: "Never" });
        });
      case "persistentvolumes.": {
        // The label makes the data skip the trash, so only a volume that was provisioned for a fork ever has it.
        if (old !== undefined)
          return setMark(object, claimNamespaceOf(object) === claimNamespaceOf(old) ? oldMark : undefined);
        setMark(object, undefined);
        if (object.metadata.annotations?.[volumeAnnotations.provisionedBy] === undefined) return;
        return this.#ifFork(claimNamespaceOf(object), ({ origin }) => {
          setMark(object, origin);
          Object.assign(object.spec ?? {}, { persistentVolumeReclaimPolicy: "Delete" });
        });
      }
      case "persistentvolumeclaims.":
        return this.#ifFork(namespace, () => this.#unreplicate(request, object));
    }
  }

  validate(request: AdmissionRequest): Step {
    const { object, old, namespace, subresource } = request;
    if (object === undefined || request.operation === "CONNECT") return;
    const resource = resourceOf(request);
    if (resource === "namespaces.") return this.#checkMark(request, object);
    if (subresource === "status") return;
    if (resource === "persistentvolumes.") {
      if (isFork(object) || equalJson(claimRefOf(object), claimRefOf(old))) return;
      return this.#ifFork(claimNamespaceOf(object), () => {
        throw admissionForbidden(request, "a fork can use only the volumes that were provisioned for it");
      });
    }
    if (/^(cluster)?rolebindings\.rbac\./.test(resource)) return this.#checkSubjects(request);
    // Nodes and controllers write these all the time.
    if (request.kind.plural === "leases" || request.kind.plural === "events") return;
    return this.#ifFork(namespace, async (fork) => {
      const placed = { ...object, metadata: { ...object.metadata, namespace } };
      const forbidden = forbiddenInFork(placed, fork);
      // An object that a changed record no longer allows can still lose its finalizers.
      if (forbidden !== undefined && !(old?.metadata.deletionTimestamp && forbidden === forbiddenInFork(old, fork)))
        throw admissionForbidden(
          request,
          `${namespace} is a fork of ${fork.origin}, and a fork cannot have ${forbidden}. Remove that, or use a namespace that is not a fork`,
        );
      if (old === undefined && (resource === "pods." || resource === "bindings."))
        await this.#checkNode(request, fieldOf(object, "target", "name") ?? fieldOf(object, "spec", "nodeName"));
    });
  }

  /** Calls `step` if the namespace is a fork. Writes to other namespaces wait for nothing. */
  #ifFork(name: unknown, step: (fork: Fork) => Step): Step {
    if (typeof name !== "string" || name === "") return;
    const { namespaces, storage } = this.#options;
    const check = (): Step => {
      const cached = namespaces.byName().get(name);
      if (cached !== undefined && !isFork(cached) && cached.metadata.deletionTimestamp === undefined) return;
      // The cache may lack a new fork, or have its old record or an earlier namespace of that name.
      return storage.get(objectKey(namespaceKind, undefined, name)).then((entry) => {
        const fork = forkOf(entry?.object);
        return fork && step(fork);
      });
    };
    const loading = namespaces.ensureLoaded();
    return loading ? loading.then(check) : check();
  }

  #checkMark(request: AdmissionRequest, object: ApiObject): void {
    const { old, identity } = request;
    // Marking a namespace would let its data skip the trash, and unmarking one would connect a copy to production.
    if (old !== undefined && old.metadata.labels?.[forkOfLabel] !== object.metadata.labels?.[forkOfLabel])
      throw admissionForbidden(
        request,
        `the label ${forkOfLabel} is set when a fork is created, and cannot be added, changed or removed later`,
      );
    const isAdministrator = () =>
      this.#options.authorizer.decide({ identity, verb: "create", group: "wherry", resource: "backups" }).allowed;
    // The leader creates forks for this annotation.
    const [updates, oldUpdates] = [object, old].map((each) => each?.metadata.annotations?.[updatesAnnotation]);
    if (updates !== oldUpdates && !isAdministrator())
      throw admissionForbidden(request, `only an administrator can change the annotation ${updatesAnnotation}`);
    const [record, oldRecord] = [object, old].map((each) => each?.metadata.annotations?.[forkAnnotation]);
    if (!isFork(object) || (old !== undefined && record === oldRecord)) return;
    if (!isAdministrator())
      throw admissionForbidden(request, "only an administrator can create a fork or change its settings");
    const problem = egressProblem(forkOf(object)?.allowEgress);
    if (problem !== undefined) throw admissionForbidden(request, problem);
  }

  #checkSubjects(request: AdmissionRequest): Step {
    const { object, old, namespace } = request;
    const namespacesOf = (binding: unknown) =>
      listAt(binding, "subjects").flatMap((subject) =>
        fieldOf(subject, "kind") === "ServiceAccount"
          ? (fieldOf(subject, "namespace") ?? [])
          : (/^system:serviceaccounts?:([^:]+)/.exec(String(fieldOf(subject, "name")))?.[1] ?? []),
      );
    const known = [namespace, ...namespacesOf(old)];
    const checks = namespacesOf(object)
      .filter((name) => !known.includes(name))
      .flatMap(
        (name) =>
          this.#ifFork(name, () => {
            throw admissionForbidden(request, `${name} is a fork, so its ServiceAccounts get no rights outside it`);
          }) ?? [],
      );
    return checks.length === 0 ? undefined : Promise.all(checks).then(() => undefined);
  }

  async #checkNode(request: AdmissionRequest, name: unknown): Promise<void> {
    if (typeof name !== "string" || name === "") return;
    const node = await this.#options.storage.get(objectKey(nodeKind, undefined, name));
    if (!canRunForks(node?.object))
      throw admissionForbidden(request, `the node ${name} cannot isolate a fork. Upgrade it, or choose another node`);
  }

  /** A fork must not fill the pool that production's replicated volumes share. */
  async #unreplicate({ warnings }: AdmissionRequest, { metadata, spec }: ApiObject): Promise<void> {
    const { storageClasses } = this.#options;
    await storageClasses.ensureLoaded();
    if (!isRecord(spec)) return;
    // The copy of a claim may already have another class.
    delete metadata.annotations?.[failoverAfterAnnotation];
    const name = String(spec.storageClassName);
    if ((storageClasses.byName().get(name) ?? builtInReplicatedClass(name))?.provisioner !== replicatedDriver) return;
    spec.storageClassName = "local-path";
    warnings.push(`a fork's volumes are not replicated, so the claim has the class local-path instead of ${name}`);
  }
}
