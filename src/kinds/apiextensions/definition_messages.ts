import { ObjectMeta } from "../meta/meta.ts";
import {
  boolean,
  bytes,
  type Infer,
  int32,
  int64,
  list,
  message,
  optional,
  required,
  string,
  time,
} from "../schema.ts";
import { JsonSchemaProps } from "./json_schema.ts";

export const CustomResourceColumnDefinition = message(
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceColumnDefinition",
  {
    description: optional(4, string),
    format: optional(3, string),
    jsonPath: required(6, string),
    name: required(1, string),
    priority: optional(5, int32),
    type: required(2, string),
  },
);
export type CustomResourceColumnDefinition = Infer<typeof CustomResourceColumnDefinition>;

export const ServiceReference = message("io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.ServiceReference", {
  name: required(2, string),
  namespace: required(1, string),
  path: optional(3, string),
  port: optional(4, int32),
});
export type ServiceReference = Infer<typeof ServiceReference>;

export const WebhookClientConfig = message(
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.WebhookClientConfig",
  {
    caBundle: optional(2, bytes),
    service: optional(1, ServiceReference),
    url: optional(3, string),
  },
);
export type WebhookClientConfig = Infer<typeof WebhookClientConfig>;

export const WebhookConversion = message("io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.WebhookConversion", {
  clientConfig: optional(2, WebhookClientConfig),
  conversionReviewVersions: required(3, list(string), { listType: "atomic" }),
});
export type WebhookConversion = Infer<typeof WebhookConversion>;

export const CustomResourceConversion = message(
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceConversion",
  {
    strategy: required(1, string),
    webhook: optional(2, WebhookConversion),
  },
);
export type CustomResourceConversion = Infer<typeof CustomResourceConversion>;

export const CustomResourceDefinitionNames = message(
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinitionNames",
  {
    categories: optional(6, list(string), { listType: "atomic" }),
    kind: required(4, string),
    listKind: optional(5, string),
    plural: required(1, string),
    shortNames: optional(3, list(string), { listType: "atomic" }),
    singular: optional(2, string),
  },
);
export type CustomResourceDefinitionNames = Infer<typeof CustomResourceDefinitionNames>;

export const CustomResourceValidation = message(
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceValidation",
  {
    openAPIV3Schema: optional(1, JsonSchemaProps),
  },
);
export type CustomResourceValidation = Infer<typeof CustomResourceValidation>;

export const SelectableField = message("io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.SelectableField", {
  jsonPath: required(1, string),
});
export type SelectableField = Infer<typeof SelectableField>;

export const CustomResourceSubresourceScale = message(
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceSubresourceScale",
  {
    labelSelectorPath: optional(3, string),
    specReplicasPath: required(1, string),
    statusReplicasPath: required(2, string),
  },
);
export type CustomResourceSubresourceScale = Infer<typeof CustomResourceSubresourceScale>;

export const CustomResourceSubresourceStatus = message(
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceSubresourceStatus",
  {},
);
export type CustomResourceSubresourceStatus = Infer<typeof CustomResourceSubresourceStatus>;

export const CustomResourceSubresources = message(
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceSubresources",
  {
    scale: optional(2, CustomResourceSubresourceScale),
    status: optional(1, CustomResourceSubresourceStatus),
  },
);
export type CustomResourceSubresources = Infer<typeof CustomResourceSubresources>;

export const CustomResourceDefinitionVersion = message(
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinitionVersion",
  {
    additionalPrinterColumns: optional(6, list(CustomResourceColumnDefinition), { listType: "atomic" }),
    deprecated: optional(7, boolean),
    deprecationWarning: optional(8, string),
    name: required(1, string),
    schema: optional(4, CustomResourceValidation),
    selectableFields: optional(9, list(SelectableField), { listType: "atomic" }),
    served: required(2, boolean),
    storage: required(3, boolean),
    subresources: optional(5, CustomResourceSubresources),
  },
);
export type CustomResourceDefinitionVersion = Infer<typeof CustomResourceDefinitionVersion>;

export const CustomResourceDefinitionSpec = message(
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinitionSpec",
  {
    conversion: optional(9, CustomResourceConversion),
    group: required(1, string),
    names: required(3, CustomResourceDefinitionNames),
    preserveUnknownFields: optional(10, boolean),
    scope: required(4, string),
    versions: required(7, list(CustomResourceDefinitionVersion), { listType: "atomic" }),
  },
);
export type CustomResourceDefinitionSpec = Infer<typeof CustomResourceDefinitionSpec>;

export const CustomResourceDefinitionCondition = message(
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinitionCondition",
  {
    lastTransitionTime: optional(3, time),
    message: optional(5, string),
    observedGeneration: optional(6, int64),
    reason: optional(4, string),
    status: required(2, string),
    type: required(1, string),
  },
);
export type CustomResourceDefinitionCondition = Infer<typeof CustomResourceDefinitionCondition>;

export const CustomResourceDefinitionStatus = message(
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinitionStatus",
  {
    acceptedNames: optional(2, CustomResourceDefinitionNames),
    conditions: optional(1, list(CustomResourceDefinitionCondition), { listType: "map", listMapKeys: ["type"] }),
    observedGeneration: optional(4, int64),
    storedVersions: optional(3, list(string), { listType: "atomic" }),
  },
);
export type CustomResourceDefinitionStatus = Infer<typeof CustomResourceDefinitionStatus>;

export const CustomResourceDefinition = message(
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.CustomResourceDefinition",
  {
    apiVersion: optional([], string),
    kind: optional([], string),
    metadata: optional(1, ObjectMeta),
    spec: required(2, CustomResourceDefinitionSpec),
    status: optional(3, CustomResourceDefinitionStatus),
  },
);
export type CustomResourceDefinition = Infer<typeof CustomResourceDefinition>;
