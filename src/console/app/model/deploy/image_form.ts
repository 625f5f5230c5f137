/** Validates the form for deploying an image, and converts it to Kubernetes objects. The functions here are pure. */
import { hostIngress, hostnameProblem, serviceBackend } from "../../../../wherry_api/networking/host_ingress.ts";
import type { TlsMode } from "../../../../wherry_api/networking/tls_annotation.ts";

export interface ImageForm {
  readonly image: string;
  /** If empty, the name is derived from the image. */
  readonly name: string;
  readonly namespace: string;
  readonly port: string;
  readonly domain: string;
  readonly tls: TlsMode | "none";
  /** One NAME=value on each line. */
  readonly environment: string;
  readonly mountPath: string;
  readonly sizeGi: string;
}

export const emptyImageForm: ImageForm = {
  image: "",
  name: "",
  namespace: "",
  port: "",
  domain: "",
  tls: "auto",
  environment: "",
  mountPath: "",
  sizeGi: "10",
};

export type ImageFormErrors = Partial<Record<keyof ImageForm, string>>;

export const isSensitiveVariableName = (name: string) => /PASS|SECRET|TOKEN|KEY|AUTH|CREDENTIAL|_PWD?$|DSN/i.test(name);

/** The name from the form, or else one derived from the image, such as "shop" for "ghcr.io/acme/shop:1.2". */
export function appNameOf({ name, image }: Pick<ImageForm, "name" | "image">): string {
  const repository = image.trim().split("@")[0]?.split("/").at(-1)?.split(":")[0] ?? "";
  return name.trim() || repository.toLowerCase().replaceAll(/[^a-z0-9]+/g, "-");
}

/**
 * Parses NAME=value lines. Values are literal, except that surrounding quotes are removed. A later line overrides an
 * earlier one.
 */
function parseEnvironment(text: string): { readonly values: Map<string, string>; readonly badLine?: number } {
  const values = new Map<string, string>();
  for (const [index, line] of text.split(/\r\n?|\n/).entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    const [, name, value = ""] = /^(?:export\s+)?([A-Za-z_][\w.-]*)\s*=\s*(.*)$/.exec(line.trim()) ?? [];
    if (name === undefined) return { values, badLine: index + 1 };
    values.set(name, /^(["'])(.*)\1$/.exec(value)?.[2] ?? value);
  }
  return { values };
}

export function imageFormErrors(form: ImageForm): ImageFormErrors {
  const [image, port, domain, mountPath] = [
    form.image.trim(),
    form.port.trim(),
    form.domain.trim(),
    form.mountPath.trim(),
  ];
  const { badLine } = parseEnvironment(form.environment);
  const domainProblem = domain && hostnameProblem(domain.toLowerCase());
  const errors: ImageFormErrors = {};
  if (!/^[\w][\w./:@-]*$/.test(image) || image.includes("://")) errors.image = "Enter an image, such as nginx:1.27.";
  else if (!/^[a-z]([a-z0-9-]{0,56}[a-z0-9])?$/.test(appNameOf(form)))
    errors.name = "Use at most 58 lower-case letters, digits and hyphens, and start with a letter.";
  if (port === "" ? domain !== "" : !/^\d+$/.test(port) || Number(port) < 1 || Number(port) > 65_535)
    errors.port = "Enter the port on which the app listens, from 1 to 65535.";
  if (domainProblem) errors.domain = `"${domain}" ${domainProblem}.`;
  if (badLine !== undefined) errors.environment = `Line ${badLine} is not of the form NAME=value.`;
  if (mountPath !== "" && !/^\/[^/]/.test(mountPath)) errors.mountPath = "Enter an absolute path, such as /data.";
  if (mountPath !== "" && !/^[1-9]\d{0,5}$/.test(form.sizeGi.trim())) errors.sizeGi = "Enter a whole number of GiB.";
  return errors;
}

/** Builds the app's objects. The form must have no errors. */
export function objectsFromImageForm(form: ImageForm): object[] {
  const name = appNameOf(form);
  const [port, domain, mountPath] = [Number(form.port), form.domain.trim().toLowerCase(), form.mountPath.trim()];
  const labels = { app: name };
  const buildObject = (apiVersion: string, kind: string, objectName: string, rest: object) => ({
    apiVersion,
    kind,
    metadata: { name: objectName, labels },
    ...rest,
  });
  const values = [...parseEnvironment(form.environment).values];
  const secrets = new Map(
    values.filter(([key, value]) => isSensitiveVariableName(key) || /:\/\/[^/]*:[^/]*@/.test(value)),
  );
  const [secretName, claimName] = [`${name}-env`, `${name}-data`];
  const env = values.map(([key, value]) =>
    secrets.has(key)
      ? { name: key, valueFrom: { secretKeyRef: { name: secretName, key } } }
      : // Escape the value, because Kubernetes would expand $(NAME) and $$.
        { name: key, value: /\$[($]/.test(value) ? value.split("$").join("$$") : value },
  );
  const container = {
    name,
    image: form.image.trim(),
    ...(port ? { ports: [{ containerPort: port }] } : {}),
    ...(env.length > 0 ? { env } : {}),
    ...(mountPath ? { volumeMounts: [{ name: "data", mountPath }] } : {}),
  };
  const volumes = mountPath ? { volumes: [{ name: "data", persistentVolumeClaim: { claimName } }] } : {};
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: `${form.sizeGi.trim()}Gi` } } };
  const deployment = {
    selector: { matchLabels: labels },
    // Use Recreate, because during a rolling update two pods would use the same files.
    ...(mountPath ? { strategy: { type: "Recreate" } } : {}),
    // Disable service links, because variables such as REDIS_PORT=tcp://... confuse images that were written for
    // Docker.
    template: { metadata: { labels }, spec: { enableServiceLinks: false, containers: [container], ...volumes } },
  };
  const ingress = hostIngress(name, domain, serviceBackend(name, port), form.tls === "none" ? undefined : form.tls);
  return [
    secrets.size > 0 && buildObject("v1", "Secret", secretName, { stringData: Object.fromEntries(secrets) }),
    mountPath !== "" && buildObject("v1", "PersistentVolumeClaim", claimName, { spec: claim }),
    buildObject("apps/v1", "Deployment", name, { spec: deployment }),
    port > 0 && buildObject("v1", "Service", name, { spec: { selector: labels, ports: [{ port }] } }),
    domain !== "" &&
      buildObject("networking.k8s.io/v1", "Ingress", name, { ...ingress, metadata: { ...ingress.metadata, labels } }),
  ].filter((one) => one !== false);
}
