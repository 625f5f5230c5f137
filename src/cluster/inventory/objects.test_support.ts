/** Builders of Kubernetes objects, for tests of the inventory and of the modules that use it. */

const meta = (name: string, overrides = {}) => ({ name, namespace: "shop", uid: `uid-${name}`, ...overrides });

export const claim = (name: string, overrides = {}) =>
  ({ metadata: meta(name, overrides), spec: { volumeName: `pv-${name}` }, status: { phase: "Bound" } }) as never;

export const volume = (name: string, { annotations = {}, spec = {}, phase = "Bound" } = {}) =>
  ({
    metadata: { name: `pv-${name}`, annotations },
    spec: {
      claimRef: { namespace: "shop", name, uid: `uid-${name}` },
      local: { path: `/storage/${name}` },
      nodeAffinity: {
        required: {
          nodeSelectorTerms: [
            { matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: ["n1"] }] },
          ],
        },
      },
      ...spec,
    },
    status: { phase },
  }) as never;

/**
 * Builds a pod spec with one volume per source. A source that starts with "/" is a host path, and any other source is a
 * claim name. Each volume is mounted at /mnt/INDEX.
 */
export const podSpec = (sources: readonly string[], overrides = {}, container = {}) => ({
  volumes: sources.map((source, index) => ({
    name: `v${index}`,
    ...(source.startsWith("/") ? { hostPath: { path: source } } : { persistentVolumeClaim: { claimName: source } }),
  })),
  containers: [
    {
      name: "c",
      image: "db:1",
      volumeMounts: sources.map((_, index) => ({ name: `v${index}`, mountPath: `/mnt/${index}` })),
      ...container,
    },
  ],
  ...overrides,
});

export const pod = (name: string, spec: object, metadata = {}, phase = "Running") =>
  ({ metadata: meta(name, metadata), spec: { nodeName: "n1", ...spec }, status: { phase } }) as never;

export const deployment = (name: string, spec: object, metadata = {}, replicas = 0) =>
  ({ metadata: meta(name), spec: { replicas, template: { metadata, spec } } }) as never;
