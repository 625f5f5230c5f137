import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { boolean, bytes, type DeepReadonly, type Infer, map, message, optional, string } from "../schema.ts";
import { checkDuplicateKeys, checkImmutableData, checkKeys, checkSize } from "./config_data_validation.ts";

export const ConfigMap = message("io.k8s.api.core.v1.ConfigMap", {
  apiVersion: optional([], string),
  binaryData: optional(3, map(bytes)),
  data: optional(2, map(string)),
  immutable: optional(4, boolean),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
});
export type ConfigMap = Infer<typeof ConfigMap>;

type Content = DeepReadonly<Pick<ConfigMap, "immutable" | "data" | "binaryData">>;

export const configMapKind = defineKind<typeof ConfigMap>({
  group: "",
  version: "v1",
  kind: "ConfigMap",
  plural: "configmaps",
  singular: "configmap",
  shortNames: ["cm"],
  namespaced: true,
  schema: ConfigMap,
  columns: [
    nameColumn,
    {
      name: "Data",
      type: "integer",
      description: "The number of keys in data and binaryData.",
      cell: ({ data = {}, binaryData = {} }) => Object.keys(data).length + Object.keys(binaryData).length,
    },
    ageColumn,
  ],
  warnings: ({ metadata }) =>
    metadata?.namespace === "kube-system" && metadata.name === "local-path-config"
      ? [
          "Wherry does not read local-path-config. To choose the directory of volumes, use --default-local-storage-path, or a StorageClass with the parameter nodePath",
        ]
      : [],
  validate(configMap, { old }) {
    const { data = {}, binaryData = {} } = configMap;
    return [
      ...checkDuplicateKeys(data, binaryData),
      ...checkKeys(data, "data"),
      ...checkKeys(binaryData, "binaryData"),
      ...checkSize(data, binaryData),
      ...(old === undefined ? [] : checkImmutableData<Content>(configMap, old, ["data", "binaryData"])),
    ];
  },
});
