/** Changes to a converted workload that depend on what runs. The planner applies them. */
import { composeSettingsAnnotation, composeSettingsOf } from "../kinds/core/pod/compose_settings.ts";
import { goJson } from "../lib/json/go_json.ts";
import { isRecord } from "../lib/record.ts";
import type { Mount } from "./mounts.ts";
import { cleanPath } from "./volumes.ts";

interface Container {
  readonly name: string;
  volumeMounts?: { readonly name: string; readonly mountPath: string }[];
}

/** The parts of a converted pod template that are changed here. */
interface Template {
  readonly metadata: { readonly annotations: Record<string, string> };
  readonly spec: {
    readonly containers: Container[];
    readonly initContainers?: Container[];
    volumes?: { readonly name: string; readonly hostPath?: { readonly path: string; type?: string } }[];
    nodeSelector?: Record<string, string>;
  };
}

const hostname = "kubernetes.io/hostname";
const lastAppliedAnnotation = "kubectl.kubernetes.io/last-applied-configuration";

/** A copy, which the caller may change. */
function templateOf(workload: unknown): Template | undefined {
  const template = isRecord(workload) && isRecord(workload.spec) ? workload.spec.template : undefined;
  return isRecord(template) && isRecord(template.spec) ? (structuredClone(template) as unknown as Template) : undefined;
}

function withTemplate<T extends object>(workload: T, template: Template): T {
  return { ...workload, spec: { ...("spec" in workload && isRecord(workload.spec) ? workload.spec : {}), template } };
}

/** Replaces the container's mount at `path` with the image volume that the node keeps for that path. */
export function asImageVolume<T extends object>(workload: T, container: string, path: string): T {
  const template = templateOf(workload);
  const settings = template && composeSettingsOf(template);
  if (template === undefined || settings === undefined) return workload;
  const { spec, metadata } = template;
  const containers = [...(spec.initContainers ?? []), ...spec.containers];
  const own = containers.find(({ name }) => name === container);
  const mount = own?.volumeMounts?.find(({ mountPath }) => cleanPath(mountPath) === path);
  if (own === undefined || mount === undefined) return workload;
  own.volumeMounts = own.volumeMounts?.filter((other) => other !== mount) ?? [];
  if (!containers.some(({ volumeMounts }) => volumeMounts?.some(({ name }) => name === mount.name)))
    spec.volumes = spec.volumes?.filter(({ name }) => name !== mount.name) ?? [];
  if (own.volumeMounts.length === 0) delete own.volumeMounts;
  if (spec.volumes?.length === 0) delete spec.volumes;
  const { fill = [], volumes = [], ...others } = settings.containers[container] ?? {};
  settings.containers[container] = {
    ...others,
    fill: fill.filter((target) => target !== mount.mountPath),
    volumes: [...volumes, path],
  };
  metadata.annotations[composeSettingsAnnotation] = JSON.stringify(settings);
  return withTemplate(workload, template);
}

/**
 * For a workload that mounts a volume with bind options. It stays on its node if the files are applied from another host.
 * A template that was applied with DirectoryOrCreate and without a node is kept until something else in it changes, so
 * that an unchanged project does not restart. `mounts` are those of its services.
 */
export function withRunningTemplate<T extends object>(workload: T, live: object | undefined, mounts: readonly Mount[]): T {
  const next = templateOf(workload);
  const mustExist = (template: Template) =>
    template.spec.volumes?.flatMap(({ hostPath }) =>
      hostPath?.type === "Directory" && !hostPath.path.startsWith("/dev/") ? [hostPath] : [],
    ) ?? [];
  const running = templateOf(lastAppliedTo(live));
  if (next === undefined || running === undefined || mustExist(next).length === 0) return workload;
  const node = running.spec.nodeSelector?.[hostname];
  const isMounted = ({ path }: { readonly path: string }) =>
    running.spec.volumes?.some(({ hostPath }) => hostPath?.path === path);
  if (node !== undefined && mustExist(next).some(isMounted)) next.spec.nodeSelector ??= { [hostname]: node };
  const relaxed = structuredClone(next);
  for (const hostPath of mustExist(relaxed)) hostPath.type = "DirectoryOrCreate";
  const isPinnedByMount = mounts.some(({ backing }) => backing.type === "hostPath" && backing.node !== undefined);
  if (isPinnedByMount && running.spec.nodeSelector === undefined) delete relaxed.spec.nodeSelector;
  return withTemplate(workload, goJson(relaxed) === goJson(running) ? relaxed : next);
}

function lastAppliedTo(live: object | undefined): unknown {
  const metadata = isRecord(live) && isRecord(live.metadata) ? live.metadata : {};
  try {
    return isRecord(metadata.annotations) ? JSON.parse(String(metadata.annotations[lastAppliedAnnotation])) : undefined;
  } catch {
    return undefined;
  }
}
