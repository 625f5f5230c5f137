import { StatusError } from "../../../kinds/meta/status_error.ts";

export const protobufType = "application/vnd.kubernetes.protobuf";

/** A parsed media range of an Accept header, or a parsed Content-Type. */
export interface MediaRange {
  readonly type: string;
  readonly parameters: Readonly<Record<string, string>>;
  /** From 0 to 1. */
  readonly quality: number;
}

/**
 * Parses an Accept header. The ranges are sorted by descending quality, then in header order. An absent header accepts
 * everything.
 */
export function parseAccept(header: string | null): MediaRange[] {
  if (header === null || header.trim() === "") return [{ type: "*/*", parameters: {}, quality: 1 }];
  return header
    .split(",")
    .map(parseMediaRange)
    .filter((range) => range.quality > 0)
    .sort((a, b) => b.quality - a.quality);
}

export function parseMediaRange(text: string): MediaRange {
  const [type = "", ...rest] = text.split(";").map((part) => part.trim());
  const parameters: Record<string, string> = {};
  let quality = 1;
  for (const part of rest) {
    const [name = "", value = ""] = part.split("=").map((piece) => piece.trim().replace(/^"|"$/g, ""));
    if (name === "q") quality = Number.isFinite(Number(value)) ? Number(value) : 1;
    else parameters[name.toLowerCase()] = value;
  }
  return { type: type.toLowerCase(), parameters, quality };
}

/** The format of a response. */
export interface Representation {
  readonly format: "json" | "yaml" | "protobuf";
  readonly as: "object" | "table" | "partial";
  /** The meta.k8s.io version, for tables and partial objects. */
  readonly metaVersion: "v1" | "v1beta1";
}

/**
 * Chooses the response format from the Accept header. Returns undefined if no accepted type is supported, which should
 * result in a 406. `hasTable` is whether the resource has table columns, and `isCustom` is whether it is a custom
 * resource.
 */
export function negotiate(
  accept: string | null,
  { hasTable = true, isCustom = false } = {},
): Representation | undefined {
  const ranges = parseAccept(accept);
  // Prefer JSON, because objects are stored as JSON and need no encoding. Protobuf is used only if the client accepts
  // nothing else.
  const textRepresentation = firstJsonOrYaml(ranges, hasTable);
  if (textRepresentation !== undefined) return textRepresentation;
  for (const range of ranges) {
    const representation =
      range.type === protobufType ? firstJsonOrYaml([{ ...range, type: "application/json" }], false) : undefined;
    // As in Kubernetes, protobuf is not available for Tables. For custom resources, it is available only as
    // PartialObjectMetadata.
    if (representation !== undefined && (!isCustom || representation.as === "partial"))
      return { ...representation, format: "protobuf" };
  }
  return undefined;
}

function firstJsonOrYaml(ranges: readonly MediaRange[], hasTable: boolean): Representation | undefined {
  for (const range of ranges) {
    const format = formatOf(range.type);
    if (!format) continue;
    const { as, g, v } = range.parameters;
    if (as === undefined || as === "") return { format, as: "object", metaVersion: "v1" };
    if (g !== "meta.k8s.io" || (v !== "v1" && v !== "v1beta1")) continue;
    if (as === "Table" && hasTable) return { format, as: "table", metaVersion: v };
    if (as === "PartialObjectMetadata" || as === "PartialObjectMetadataList")
      return { format, as: "partial", metaVersion: v };
  }
  return undefined;
}

export function notAcceptable(types: readonly string[]): StatusError {
  return new StatusError(406, "NotAcceptable", `only the following media types are accepted: ${types.join(", ")}`);
}

function formatOf(type: string): Representation["format"] | undefined {
  if (type === "application/json" || type === "*/*" || type === "application/*") return "json";
  return type === "application/yaml" ? "yaml" : undefined;
}
