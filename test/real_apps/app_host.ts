import type { DockerInNamespace } from "../e2e/support/docker_in_namespace.ts";

/** Where an owner or a visitor keeps files and runs commands. */
export type AppHost = Pick<DockerInNamespace, "directory" | "client">;
