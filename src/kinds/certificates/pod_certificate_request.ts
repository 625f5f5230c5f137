import { type Column, defineKind } from "../kind.ts";
import { nameColumn, wide } from "../machinery/columns.ts";
import { checkImmutable } from "../machinery/validation.ts";
import { outcomeOf, PodCertificateRequest } from "./pod_certificate_messages.ts";
import { validateSpec, validateStatusChange } from "./pod_certificate_validation.ts";

type RequestColumn = Column<PodCertificateRequest>;
const column = (name: string, description: string, cell: RequestColumn["cell"]): RequestColumn => ({
  name,
  type: "string",
  description,
  cell,
});

export const podCertificateRequestKind = defineKind<typeof PodCertificateRequest>({
  group: "certificates.k8s.io",
  version: "v1",
  kind: "PodCertificateRequest",
  plural: "podcertificaterequests",
  singular: "podcertificaterequest",
  namespaced: true,
  schema: PodCertificateRequest,
  status: true,
  columns: [
    nameColumn,
    column("PodName", "The pod that will mount the certificate.", ({ spec }) => spec.podName),
    column("ServiceAccountName", "The pod's service account.", ({ spec }) => spec.serviceAccountName),
    column("NodeName", "The pod's node.", ({ spec }) => spec.nodeName),
    column("SignerName", "The requested signer.", ({ spec }) => spec.signerName),
    column("State", "Pending, Issued, Denied or Failed.", ({ status }) => outcomeOf(status)?.type ?? "Pending"),
    wide(
      column("UnverifiedUserAnnotations", "What the pod's author passes to the signer.", ({ spec }) => {
        const pairs = Object.entries(spec.unverifiedUserAnnotations ?? {}).map(([key, value]) => `${key}=${value}`);
        return pairs.sort().join(",") || "<none>";
      }),
    ),
  ],
  selectableFields: {
    "spec.signerName": ({ spec }) => spec.signerName,
    "spec.podName": ({ spec }) => spec.podName,
    "spec.nodeName": ({ spec }) => spec.nodeName,
  },
  defaults({ spec }) {
    spec.maxExpirationSeconds ??= 86_400;
  },
  validate: ({ spec }, { old }) => (old === undefined ? validateSpec(spec) : checkImmutable(spec, old.spec, "spec")),
  validateStatus: ({ spec, status = {} }, { old, nowMs }) =>
    validateStatusChange(spec, status, old?.status ?? {}, nowMs),
});
