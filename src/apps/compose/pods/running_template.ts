import { isRecord } from "../../../lib/record.ts";

/** The parts of a converted pod template that are changed here. */
interface Template {
  readonly spec: {
    volumes?: { readonly name: string; readonly hostPath?: { readonly path: string; type?: string } }[];
    nodeSelector?: Record<string, string>;
  };
}

const hostnameLabel = "kubernetes.io/hostname";

/** Returns a copy of the workload's pod template, which the caller may modify. */
function templateOf(workload: unknown): Template | undefined {
  const template = isRecord(workload) && isRecord(workload.spec) ? workload.spec.template : undefined;
  return isRecord(template) && isRecord(template.spec) ? (structuredClone(template) as unknown as Template) : undefined;
}

function withTemplate<T extends object>(workload: T, template: Template): T {
  return { ...workload, spec: { ...("spec" in workload && isRecord(workload.spec) ? workload.spec : {}), template } };
}

/**
 * Adjusts a workload that mounts a volume with bind options. A deploy from a host that is not a node, such as a laptop,
 * generates no node selector. The selector is then copied from `applied`, the last applied version of the workload, so
 * that the pods stay on their node.
 */
export function alignWithRunningTemplate<T extends object>(workload: T, applied: unknown): T {
  const newTemplate = templateOf(workload);
  const requiredDirectories = (template: Template) =>
    template.spec.volumes?.flatMap(({ hostPath }) =>
      hostPath?.type === "Directory" && !hostPath.path.startsWith("/dev/") ? [hostPath] : [],
    ) ?? [];
  const running = templateOf(applied);
  if (newTemplate === undefined || running === undefined || requiredDirectories(newTemplate).length === 0)
    return workload;
  const node = running.spec.nodeSelector?.[hostnameLabel];
  const isMounted = ({ path }: { readonly path: string }) =>
    running.spec.volumes?.some(({ hostPath }) => hostPath?.path === path);
  if (node !== undefined && requiredDirectories(newTemplate).some(isMounted))
    newTemplate.spec.nodeSelector ??= { [hostnameLabel]: node };
  return withTemplate(workload, newTemplate);
}
