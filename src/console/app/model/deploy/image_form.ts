/** Validates the form for deploying an image, and converts it to a deploy request. The functions here are pure. */

import type { DeployRequest } from "../../../../apps/deploy/protocol/protocol.ts";
import { imageAppFiles, isImageReference } from "../../../../wherry_api/deploy/image_app.ts";
import { hostnameOf, settingsOfForm } from "./settings_form.ts";
import { typedValueOf } from "./variable_lines.ts";

export const emptyImageForm = {
  image: "",
  /** If empty, the name is derived from the image. */
  name: "",
  host: "",
  port: "",
  tls: "auto",
  databases: "",
  mountPath: "",
  releaseCommand: "",
  /** One NAME=value on each line. */
  environment: "",
};

export type ImageForm = Readonly<typeof emptyImageForm>;
export type ImageFormErrors = Partial<Record<keyof ImageForm, string>>;

export const isSensitiveVariableName = (name: string) => /PASS|SECRET|TOKEN|KEY|AUTH|CREDENTIAL|_PWD?$|DSN/i.test(name);

/** The name from the form, or else one derived from the image, such as "shop" for "ghcr.io/acme/shop:1.2". */
export function appNameOf({ name, image }: Pick<ImageForm, "name" | "image">): string {
  const repository = image.trim().split("@")[0]?.split("/").at(-1)?.split(":")[0] ?? "";
  return name.trim() || repository.toLowerCase().replaceAll(/[^a-z0-9]+/g, "-");
}

/** Parses NAME=value lines. A later line overrides an earlier one. */
function parseEnvironment(text: string): { readonly values: Map<string, string>; readonly badLine?: number } {
  const values = new Map<string, string>();
  for (const [index, line] of text.split(/\r\n?|\n/).entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    const [, name, value = ""] = /^(?:export\s+)?([A-Za-z_][\w.-]*)\s*=\s*(.*)$/.exec(line.trim()) ?? [];
    if (name === undefined) return { values, badLine: index + 1 };
    values.set(name, typedValueOf(value));
  }
  return { values };
}

/** The preview checks the other fields. */
export function imageFormErrors(form: ImageForm): ImageFormErrors {
  const port = form.port.trim();
  const mountPath = form.mountPath.trim();
  const { badLine } = parseEnvironment(form.environment);
  const errors: ImageFormErrors = {};
  if (!isImageReference(form.image.trim())) errors.image = "Enter an image, such as nginx:1.27.";
  else if (!/^[a-z0-9]([a-z0-9-]{0,56}[a-z0-9])?$/.test(appNameOf(form)))
    errors.name = "Use at most 58 lower-case letters, digits and hyphens.";
  if (port !== "" && (!/^[1-9]\d*$/.test(port) || Number(port) > 65_535))
    errors.port = "Enter the port on which the app listens, from 1 to 65535.";
  if (mountPath !== "" && !/^\/[^/:][^:]*$/.test(mountPath))
    errors.mountPath = "Enter an absolute path, such as /data.";
  if (badLine !== undefined) errors.environment = `Line ${badLine} is not of the form NAME=value.`;
  return errors;
}

/** Returns the request of `wherry deploy --image`. The form must have no errors. */
export function requestOfImageForm(form: ImageForm): DeployRequest {
  const host = hostnameOf(form.host);
  const mountPath = form.mountPath.trim();
  const settings = settingsOfForm({
    host,
    port: Number(form.port),
    tls: host && form.tls === "internal" ? "internal" : undefined,
    databases: form.databases ? { [form.databases]: "" } : {},
    volumes: mountPath ? { [mountPath]: "data" } : {},
    releaseCommand: form.releaseCommand,
  });
  return {
    ...imageAppFiles(form.image.trim()),
    ...settings,
    name: appNameOf(form),
    variables: Object.fromEntries(parseEnvironment(form.environment).values),
  };
}
