import type { ApplyResult } from "./apply.ts";
import { type DeployContext, DeployError } from "./context.ts";
import type { RemovalRequest } from "./plan/plan.ts";
import type { Preview, PreviewOptions } from "./preview.ts";

export type RemovalOptions = Pick<PreviewOptions, "digest" | "graceSeconds">;

export function previewRemoval(_context: DeployContext, _request: RemovalRequest): Promise<Preview> {
  return Promise.reject(new DeployError("removal is not available"));
}

export function applyRemoval(
  _context: DeployContext,
  _request: RemovalRequest,
  _options: RemovalOptions = {},
): Promise<ApplyResult> {
  return Promise.reject(new DeployError("removal is not available"));
}
