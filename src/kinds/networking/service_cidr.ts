import { cidrFamily, strictCidrProblems } from "../../lib/ip.ts";
import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkName, type Errors } from "../machinery/validation.ts";
import { Condition, ObjectMeta } from "../meta/meta.ts";
import { invalidValue, requiredValue } from "../meta/status_error.ts";
import { type Infer, list, message, optional, string } from "../schema.ts";

export const ServiceCIDRSpec = message("io.k8s.api.networking.v1.ServiceCIDRSpec", {
  cidrs: optional(1, list(string), { listType: "atomic" }),
});
export type ServiceCIDRSpec = Infer<typeof ServiceCIDRSpec>;

export const ServiceCIDRStatus = message("io.k8s.api.networking.v1.ServiceCIDRStatus", {
  conditions: optional(1, list(Condition), {
    patchMergeKey: "type",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["type"],
  }),
});
export type ServiceCIDRStatus = Infer<typeof ServiceCIDRStatus>;

export const ServiceCIDR = message("io.k8s.api.networking.v1.ServiceCIDR", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, ServiceCIDRSpec),
  status: optional(3, ServiceCIDRStatus),
});
export type ServiceCIDR = Infer<typeof ServiceCIDR>;

const immutableMessage = "field is immutable";

function validateCidrs(cidrs: readonly string[], valueForErrorMessage: unknown): Errors {
  const path = "spec.cidrs";
  if (cidrs.length === 0) return [requiredValue(path, "at least one CIDR required")];
  if (cidrs.length > 2) return [invalidValue(path, valueForErrorMessage, "may only hold up to 2 values")];
  const errors = cidrs.flatMap((cidr, index) => checkName(strictCidrProblems, cidr, `${path}[${index}]`));
  const [first, second] = cidrs.map(cidrFamily);
  if (first !== undefined && first === second)
    errors.push(
      invalidValue(
        path,
        cidrs,
        "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64",
      ),
    );
  return errors;
}

/** Validates a change to `spec.cidrs`. The only allowed change is adding a second CIDR of the other IP family. */
function validateChange(cidrs: readonly string[], old: readonly string[]): Errors {
  const addsSecondCidr = old.length === 1 && cidrs.length === 2;
  if (!addsSecondCidr && old.length !== cidrs.length) return [invalidValue("spec.cidrs", cidrs, immutableMessage)];
  const changeErrors = old.flatMap((oldCidr, index) =>
    oldCidr === cidrs[index] ? [] : [invalidValue(`spec.cidrs[${index}]`, cidrs[index], immutableMessage)],
  );
  return addsSecondCidr ? [...changeErrors, ...validateCidrs(cidrs, cidrs)] : changeErrors;
}

export const serviceCidrKind = defineKind<typeof ServiceCIDR>({
  group: "networking.k8s.io",
  version: "v1",
  kind: "ServiceCIDR",
  plural: "servicecidrs",
  singular: "servicecidr",
  namespaced: false,
  schema: ServiceCIDR,
  status: true,
  columns: [
    nameColumn,
    {
      name: "CIDRs",
      type: "string",
      description: "The CIDRs from which Service IPs are allocated.",
      cell: ({ spec }) => (spec.cidrs ?? []).join(","),
    },
    ageColumn,
  ],
  validate: ({ spec = {} }, { old }) =>
    old === undefined ? validateCidrs(spec.cidrs ?? [], spec) : validateChange(spec.cidrs ?? [], old.spec.cidrs ?? []),
});
