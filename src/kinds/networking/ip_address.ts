import { defineKind } from "../kind.ts";
import { nameColumn } from "../machinery/columns.ts";
import { pathSegmentProblems } from "../machinery/names.ts";
import { checkDnsSubdomain, checkImmutable, checkName, requireName } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { requiredValue } from "../meta/status_error.ts";
import { type Infer, message, optional, required, string } from "../schema.ts";

export const ParentReference = message("io.k8s.api.networking.v1.ParentReference", {
  group: optional(1, string),
  name: required(4, string),
  namespace: optional(3, string),
  resource: required(2, string),
});
export type ParentReference = Infer<typeof ParentReference>;

export const IPAddressSpec = message("io.k8s.api.networking.v1.IPAddressSpec", {
  parentRef: required(1, ParentReference),
});
export type IPAddressSpec = Infer<typeof IPAddressSpec>;

export const IPAddress = message("io.k8s.api.networking.v1.IPAddress", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, IPAddressSpec),
});
export type IPAddress = Infer<typeof IPAddress>;

export const ipAddressKind = defineKind<typeof IPAddress>({
  group: "networking.k8s.io",
  version: "v1",
  kind: "IPAddress",
  plural: "ipaddresses",
  singular: "ipaddress",
  shortNames: ["ip"],
  namespaced: false,
  schema: IPAddress,
  nameRule: "ip",
  columns: [
    nameColumn,
    {
      name: "ParentRef",
      type: "string",
      description: "The object that the address is allocated to.",
      cell({ spec: { parentRef } }) {
        if (parentRef === undefined) return "<none>";
        const { group = "", resource, namespace = "", name } = parentRef;
        const kind = group === "" ? resource : `${resource}.${group}`;
        return [kind.toLowerCase(), ...(namespace === "" ? [] : [namespace]), name].join("/");
      },
    },
  ],
  validate({ spec }, { old }) {
    const path = "spec.parentRef";
    if (spec?.parentRef === undefined) return [requiredValue(path)];
    const { group = "", resource, namespace = "", name } = spec.parentRef;
    if (old !== undefined) return checkImmutable(spec.parentRef, old.spec.parentRef, path);
    return [
      ...(group === "" ? [] : checkDnsSubdomain(group, `${path}.group`)),
      ...requireName(pathSegmentProblems, resource, `${path}.resource`),
      ...requireName(pathSegmentProblems, name, `${path}.name`),
      ...(namespace === "" ? [] : checkName(pathSegmentProblems, namespace, `${path}.namespace`)),
    ];
  },
});
